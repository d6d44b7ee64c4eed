/** The error for a command that a supervisor rejects. */
import { IsochronError } from '../../protocol/errors.ts';
import type { CommandRejection } from './model.ts';

const rejectionErrors: Readonly<Record<CommandRejection, { code: string; status: number; text: string }>> = {
  notFound: { code: 'NOT_FOUND', status: 404, text: 'is not a child of this supervisor' },
  alreadyStarted: { code: 'ALREADY_STARTED', status: 409, text: 'is already running' },
  alreadyPresent: { code: 'ALREADY_PRESENT', status: 409, text: 'already exists: start it, or choose another name' },
  running: { code: 'RUNNING', status: 409, text: 'is running' },
  restarting: { code: 'RESTARTING', status: 409, text: 'is about to be restarted' },
  notAllowed: {
    code: 'NOT_ALLOWED',
    status: 409,
    text: 'does not support this command: its supervisor is dynamic, or its options contradict each other',
  },
  stopping: { code: 'STOPPING', status: 503, text: 'cannot accept commands: its supervisor is stopping' },
};

/** A supervisor rejected a command. `refusal` and `code` give the reason, and correspond to OTP's error atoms. */
export class CommandRefusedError extends IsochronError {
  readonly refusal: CommandRejection;

  constructor(id: string, refusal: CommandRejection) {
    const { code, status, text } = rejectionErrors[refusal];
    super(code, status, `'${id}' ${text}`, { details: { id, refusal } });
    this.refusal = refusal;
  }
}
