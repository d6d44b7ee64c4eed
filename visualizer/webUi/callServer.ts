/** Calls the HTTP APIs of the web UI's server, which serve synced folders and inspected applications. */
import { BusUnavailableError, RemoteError } from '../../bus/errors.ts';
import { serverGoneText } from './accessText.ts';

const throwServerGone = (): never => {
  throw new BusUnavailableError(serverGoneText);
};

/** Sends a GET request, or a POST request if there is a body. @throws RemoteError or BusUnavailableError */
export const callServer = async (path: string, body?: object): Promise<unknown> => {
  const headers = { 'Content-Type': 'application/json' };
  const init = body && { method: 'POST', headers, body: JSON.stringify(body) };
  const response = await fetch(path, init).catch(throwServerGone);
  // A proxy answers with an error page of its own when the server has gone.
  const reply: unknown = await response.json().catch(throwServerGone);
  if (response.ok) return reply;
  const { error = throwServerGone() } = reply as { readonly error?: Readonly<Record<'code' | 'message', string>> };
  throw new RemoteError(error.code, response.status, error.message);
};
