/** Checks the names in `durable.except`, because a mistyped name would let a secret be stored. */
import type { AnyStateMachine } from 'xstate';
import { DefinitionError } from '../../options/definitionError.ts';
import { assignedFieldsOf } from '../evolution/machineActions.ts';

/** @throws DefinitionError for a name that neither the initial context nor an `assign({ … })` has. */
export const checkUnstoredFields = (
  machine: AnyStateMachine,
  except: readonly string[] | undefined,
  initialContext: object | undefined,
): void => {
  for (const name of except ?? [])
    if (!Object.hasOwn(initialContext ?? {}, name) && !assignedFieldsOf(machine).includes(name))
      throw new DefinitionError(
        machine.id,
        'durable.except',
        `lists '${name}', which is not a field of the initial context (${Object.keys(initialContext ?? {}).join(', ')}). Correct the name, or give the field an initial value`,
      );
};
