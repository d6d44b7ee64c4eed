/** What the receiving and the transmitting side of a radio have in common. */
import { IsochronError } from '../../protocol/errors.ts';

/** A device that takes longer than this to open is considered hung. Even a remote server replies within a second. */
export const openTimeoutMs = 10_000;

/** Recognises errors from the device or the operating system. Any other error is a bug and terminates the actor. */
export const isDeviceError = (error: unknown): error is Error =>
  error instanceof IsochronError || (error instanceof Error && typeof (error as { code?: unknown }).code === 'string');
