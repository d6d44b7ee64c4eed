/** The `isochron/node` entry point, for your own actors on the nodes of a cluster (docs/node-actors.md). */
export { askNode, type NodeChildren, nodeFacts } from './api.ts';
