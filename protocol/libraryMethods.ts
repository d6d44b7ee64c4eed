/** The RPC methods that an application knows without a cluster. A cluster's bus is given protocol/verbs.ts instead. */
import type { RpcMethodTable } from './declaration.ts';
import { type ReservedMethod, reservedMethods } from './reservedMethods.ts';
import { supervisorMethods } from './supervisor/verbs.ts';

export const libraryMethods: RpcMethodTable = { ...reservedMethods, ...supervisorMethods };

export type LibraryMethod = ReservedMethod | keyof typeof supervisorMethods;
