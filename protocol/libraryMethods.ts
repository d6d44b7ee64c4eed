/** The RPC methods that an application knows without a cluster. A cluster's bus is given protocol/verbs.ts instead. */
import type { RpcMethodTable } from './declaration.ts';
import { supervisorMethods } from './supervisor/verbs.ts';

export const libraryMethods: RpcMethodTable = supervisorMethods;

export type LibraryMethod = keyof typeof supervisorMethods;
