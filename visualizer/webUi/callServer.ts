/** Calls the HTTP APIs of the web UI's server, which serve synced folders and inspected applications. */
import { BusUnavailableError, RemoteError } from '../../bus/errors.ts';
import { serverGoneText } from './accessText.ts';

/** Sends a GET request, or a POST request if there is a body. @throws RemoteError or BusUnavailableError */
export const callServer = async (path: string, body?: object): Promise<unknown> => {
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch(path, body && { method: 'POST', headers, body: JSON.stringify(body) }).catch(() => {
    throw new BusUnavailableError(serverGoneText);
  });
  const reply: unknown = await response.json();
  if (response.ok) return reply;
  const { code, message } = (reply as { readonly error: { readonly code: string; readonly message: string } }).error;
  throw new RemoteError(code, response.status, message);
};
