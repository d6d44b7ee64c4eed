/** Lists the invariants that must hold in every run. The liveness invariants are listed separately in `liveness.ts`. */
import { boundedMailboxes, nobodyGivesUp, oneIncarnation, restartBudget } from './actors.ts';
import { devicesAreServed, timeIsNeverReused } from './field.ts';
import type { Invariant } from './invariant.ts';
import { keysAgree } from './keys.ts';
import { everyoneIsBack, oneHeadASide, oneHeadATerm } from './leaders.ts';
import { laterKeysStaySecret, noClearSecrets, pastKeysStaySecret, secretsAreErased } from './secrecy.ts';
import { revocationEndsTheft } from './theft.ts';
import {
  acceptedBeacons,
  epochsNeverGoBack,
  followersAgree,
  refusedReplays,
  soonResynchronized,
  termsPersist,
} from './time.ts';
import { keysExpire, revokedStaysRevoked, tokensExpire } from './tokens.ts';
import { idleDevicesAreCheap } from './traffic.ts';

/** The built-in invariants, which a simulation checks by default. */
export const invariants: readonly Invariant[] = [
  oneHeadATerm,
  epochsNeverGoBack,
  termsPersist,
  followersAgree,
  acceptedBeacons,
  keysExpire,
  keysAgree,
  restartBudget,
  oneIncarnation,
  boundedMailboxes,
  nobodyGivesUp,
  everyoneIsBack,
  refusedReplays,
  soonResynchronized,
  tokensExpire,
  revokedStaysRevoked,
  oneHeadASide,
  timeIsNeverReused,
  devicesAreServed,
  revocationEndsTheft,
  pastKeysStaySecret,
  laterKeysStaySecret,
  noClearSecrets,
  secretsAreErased,
  idleDevicesAreCheap,
];
