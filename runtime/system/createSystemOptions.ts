import type { SupervisorDefinition } from '../supervisor/tree.ts';
import type { World } from '../world/world.ts';
import type { LibraryWorldOptions } from './libraryWorld.ts';

/** Options of `createSystem`. Only `tree` is required, or `children` in its place. */
export interface CreateSystemOptions extends LibraryWorldOptions {
  /** The root supervisor. */
  readonly tree: SupervisorDefinition;
  /**
   * A custom World, such as one from `createVirtualWorld`. It replaces `name`, `store`, `nats`, `log` and `metrics`.
   */
  readonly world?: World;
  /**
   * Separates this application's keyed actors, singletons and durable jobs from those of others on a NATS server, and
   * is required for them. Processes with the same namespace share their actors.
   */
  readonly namespace?: string;
  /** Whether to record dispatch and mailbox metrics, which adds about 10 % to a small dispatch. Default: true. */
  readonly metered?: boolean;
  /**
   * Whether an uncaught exception or unhandled rejection restarts the actor that caused it. Errors that no actor caused
   * are left to Node and your own handlers. Default: true.
   */
  readonly attributeErrors?: boolean;
  /**
   * Whether to keep the process alive until the system stops, even if all actors are idle. Default: false, so Node
   * exits when its event loop is empty.
   */
  readonly staysUp?: boolean;
}
