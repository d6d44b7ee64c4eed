/** The error for an invalid definition or option. */
import { IsochronError } from '../../protocol/errors.ts';

/** One validation error in a definition. */
export interface DefinitionFault {
  /** The path of the invalid field, such as `children[2].backoff.jitter`. */
  readonly path: string;
  /** A description of the problem, worded so that it can be appended to the path. */
  readonly message: string;
}

/**
 * An actor or supervisor definition is invalid. It is thrown before anything starts, and `faults` lists every problem.
 */
export class DefinitionError extends IsochronError {
  readonly faults: readonly DefinitionFault[];

  constructor(
    actor: string,
    field: string,
    message: string,
    faults: readonly DefinitionFault[] = [{ path: field, message }],
  ) {
    const faultMessages = faults.map((fault) => `${fault.path} ${fault.message}`);
    super('DEFINITION_INVALID', 500, `${actor}: ${faultMessages.join('; ')}`, {
      details: { actor, field, faults: faultMessages },
    });
    this.faults = faults;
  }

  /** Combines the `faults` of a definition into one error. Pass at least one fault. */
  static of(name: string, faults: readonly DefinitionFault[]): DefinitionError {
    const [firstFault = { path: '', message: '' }] = faults;
    return new DefinitionError(name, firstFault.path, firstFault.message, faults);
  }
}
