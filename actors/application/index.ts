/** The `isochron/node` entry point, for your own actors on the nodes of a cluster (docs/node-actors.md). */

export type { ServiceReply } from '../../protocol/service/methods.ts';
export { askNode, type NodeChildren, nodeFacts } from './api.ts';
