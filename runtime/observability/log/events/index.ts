/**
 * The table of log events. The logger's types, the default logger's messages and docs/log.md all derive from it. To add
 * an event, add one entry to the section where it belongs. define.ts explains the format.
 */
import { actorEvents, durableActorEvents } from './actors.ts';
import { deliveryEvents, folderSyncEvents, ledgerEvents } from './features.ts';
import { identityEvents, timeEvents } from './node.ts';
import { networkEvents, processEvents, storageEvents } from './system.ts';

export const logEventSections = {
  Actors: actorEvents,
  'Durable actors': durableActorEvents,
  Storage: storageEvents,
  Processes: processEvents,
  Network: networkEvents,
  Time: timeEvents,
  'Members, keys and tokens': identityEvents,
  Ledger: ledgerEvents,
  'Secret sharing': deliveryEvents,
  'Folder sync': folderSyncEvents,
};

type Intersection<Union> = (Union extends unknown ? (member: Union) => void : never) extends (all: infer All) => void
  ? { readonly [Key in keyof All]: All[Key] }
  : never;

export type LogEvents = Intersection<(typeof logEventSections)[keyof typeof logEventSections]>;
