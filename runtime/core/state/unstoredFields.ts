/** Checks the names in `durable.except`, because a mistyped name would let a secret be stored. */
import type { AnyStateMachine } from 'xstate';
import { warnOnce } from '../../options/warnings.ts';
import { assignedFieldsOf } from '../evolution/machineActions.ts';

/** Warns about each name that neither the initial context nor an `assign({ … })` has. */
export const warnAboutUnknownFields = (
  machine: AnyStateMachine,
  except: readonly string[] | undefined,
  initialContext: object | undefined,
): void => {
  for (const name of except ?? [])
    if (!Object.hasOwn(initialContext ?? {}, name) && !assignedFieldsOf(machine).includes(name))
      warnOnce(
        'ISOCHRON_INVALID_OPTION',
        `${machine.id}: '${name}' in durable.except`,
        `is not a field of the initial context (${Object.keys(initialContext ?? {}).join(', ')}). Correct the name, or give the field an initial value`,
      );
};
