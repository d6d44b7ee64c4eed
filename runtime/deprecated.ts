/** The names under which `isochron` exported types up to version 0.5. */

export type {
  /** @deprecated Use `ChildHandle`. */
  ChildHandle as Unit,
  /** @deprecated Use `ChildHooks`. */
  ChildHooks as UnitHooks,
  /** @deprecated Use `ChildView`. */
  ChildView as UnitView,
} from './core/child/child.ts';
export type {
  /** @deprecated Use `DeadLettersPage`. */
  DeadLettersPage as LettersPage,
  /** @deprecated Use `DeadLettersQuery`. */
  DeadLettersQuery as LettersAsked,
  /** @deprecated Use `StoredDeadLetter`. */
  StoredDeadLetter as KeptLetter,
} from './core/messaging/deadLetterQueue.ts';
export type {
  /** @deprecated Use `DeadLetterReason`. */
  DeadLetterReason as DeadReason,
  /** @deprecated Use `RecentDeadLetters`. */
  RecentDeadLetters as LettersFound,
} from './core/messaging/deadLetters.ts';
export type {
  /** @deprecated Use `HistoryQuery`. */
  HistoryQuery as HistoryWanted,
  /** @deprecated Use `KeyedActorSummary`. */
  KeyedActorSummary as KeyFound,
  /** @deprecated Use `KeysPage`. */
  KeysPage as KeysFound,
  /** @deprecated Use `KeysQuery`. */
  KeysQuery as KeysWanted,
} from './core/messaging/keyedActors.ts';
export type {
  /** @deprecated Use `SendResult`. */
  SendResult as Sent,
} from './core/messaging/mailbox.ts';
export type {
  /** @deprecated Use `MessageType`. */
  MessageType as OwnMessage,
  /** @deprecated Use `PublishOptions`. */
  PublishOptions as OwnSayOptions,
  /** @deprecated Use `RpcCallOptions`. */
  RpcCallOptions as OwnAskOptions,
  /** @deprecated Use `RpcMethod`. */
  RpcMethod as OwnVerb,
} from './core/messaging/userVerbs.ts';
export type {
  /** @deprecated Use `DeadLetterQueue`. */
  DeadLetterQueue as KeptLetters,
} from './durable/requests.ts';
export type {
  /** @deprecated Use `PoolChildOptions`. */
  PoolChildOptions as PoolChild,
} from './system/actorSystem.ts';
