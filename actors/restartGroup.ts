/** The supervisor for actors of a node that restart together. */
import { defineSupervisor } from '../runtime/supervisor/defineSupervisor.ts';
import { type ChildDefinition, keepsStoppedKey, type SupervisorDefinition } from '../runtime/supervisor/tree.ts';

/** Unlike in OTP, an actor that an operator has stopped stays stopped when a crash restarts the rest of its group. */
export const defineRestartGroup = (
  name: string,
  strategy: 'rest_for_one' | 'one_for_all',
  children: readonly ChildDefinition[],
): SupervisorDefinition => ({ ...defineSupervisor({ name, strategy, children }), [keepsStoppedKey]: true });
