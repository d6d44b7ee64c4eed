/** Maps each guarantee in docs/failures.md to its tests. A row is: feature | fault | file in `test/` | test title. */
const table = `
Keyed actors | A server stalls | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Keyed actors | Replies are lost | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Keyed actors | A process is killed | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Keyed actors | A process is killed | runtime/durable/keyed/keyed | each acknowledged event is applied once, at whichever write the process is killed
Keyed actors | A process is killed | runtime/durable/activation/outbox.integration | each payment reaches a keyed actor and a singleton exactly once while processes are killed, paused and stopped
Keyed actors | A clock is wrong or jumps | runtime/durable/keyed/keyed.integration | timers and schedules are correct even if the clocks of the processes are hours off
Keyed actors | A disk is full or failing | runtime/durable/keyed/keyed | an event is retried while the disk is full, and nothing acknowledged is lost
Keyed actors | A disk is full or failing | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Keyed actors | A stale process or old data returns | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Keyed actors | A stale process or old data returns | runtime/durable/keyed/keyed.faults.integration | during an upgrade, an old process never resumes from a newer state, and its events wait for a new process
Keyed actors | A stale process or old data returns | long/answered | after a rollback to an old store is accepted, work resumes and only later writes are lost
Keyed actors | An input causes a hang or crash | runtime/durable/activation/hangWatch.integration | on %s, an event that hangs costs one process and is then quarantined
Keyed actors | An input causes a hang or crash | runtime/durable/keyed/keyed.integration | an event that kills every process is quarantined, and other events continue

Durable jobs | A server stalls | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Durable jobs | Replies are lost | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Durable jobs | A process is killed | runtime/durable/keyed/keyed.integration | a durable job is taken over from a killed process, and the caller gets its result
Durable jobs | A process is killed | runtime/jobs/jobs | do not run again once acknowledged, at whichever write their process is killed
Durable jobs | A disk is full or failing | runtime/jobs/jobs | return their result only once it is stored, even if the disk was full or failing
Durable jobs | A disk is full or failing | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Durable jobs | A stale process or old data returns | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Durable jobs | A stale process or old data returns | long/answered | after a rollback to an old store is accepted, work resumes and only later writes are lost
Durable jobs | A clock is wrong or jumps | runtime/jobs/jobs | retain their result for keepMs, even if the clock is set ahead
Durable jobs | An input causes a hang or crash | runtime/jobs/jobs | a poison job is quarantined after three deaths, and the jobs that ran beside it are not

Singletons | A server stalls | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Singletons | Replies are lost | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Singletons | A process is killed | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Singletons | A process is killed | long/singleton | a singleton fails over within seconds, never runs twice, and loses no accepted event
Singletons | A disk is full or failing | runtime/durable/keyed/keyed.acknowledgements.integration | nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die
Singletons | A clock is wrong or jumps | runtime/durable/singleton/singleton | a delay that began on a clock that is a day ahead takes no longer in the next process
Singletons | A stale process or old data returns | runtime/durable/singleton/singleton.integration | events that arrive after an accepted loss of the newest ones are handled, and a former holder cannot commit
Singletons | A stale process or old data returns | long/answered | after a rollback to an old store is accepted, work resumes and only later writes are lost
Singletons | An input causes a hang or crash | runtime/durable/singleton/singleton | an event that kills three processes %s is quarantined, and the next one is handled

Durable actors | A process is killed | storage/sqlite/store.integration | loses no acknowledged write and leaves no lock when its process is killed repeatedly
Durable actors | A process is killed | runtime/core/state/durable | with its state and context after a crash, a kill and a stop
Durable actors | A disk is full or failing | runtime/core/state/durable.refusals | a full disk is logged once and does not stop the actor, which retries with each change
Durable actors | A clock is wrong or jumps | runtime/core/state/durable | never waits longer than its full delay, even if the wall clock was set back
Durable actors | A stale process or old data returns | runtime/core/state/durable.restarts | an actor does not start without its state, which stays unchanged
Durable actors | An input causes a hang or crash | runtime/core/state/durable | with the state from before the event that crashed it

Keys and tokens | A server stalls | actors/service/methods | keeps serving tokens while %s is stalled
Keys and tokens | Replies are lost | actors/identity/keyRotation | a device that lost the reply gets the same keys, even after a validator restarts with a wrong clock
Keys and tokens | A node is killed | actors/identity/keyRotation | a device that lost the reply gets the same keys, even after a validator restarts with a wrong clock
Keys and tokens | A disk is full or failing | actors/identity/keyRotation | with a full disk, stored keys are still served, but new keys are not sent before they are stored
Keys and tokens | A clock is wrong or jumps | actors/time/epoch.wrongClocks | a cluster that ran on a fast clock keeps its epoch after restarting with correct clocks
Keys and tokens | A clock is wrong or jumps | actors/identity/keyRotation | a device that lost the reply gets the same keys, even after a validator restarts with a wrong clock
Keys and tokens | A stale process or old data returns | actors/tokens/gossip | rejects tokens after a suspend, until it has caught up
Keys and tokens | An input causes a hang or crash | actors/tokens/mat | that cannot be decoded is reported as malformed
Keys and tokens | An input causes a hang or crash | runtime/watchdog/watchdog.integration | restarts both as new processes and converges again

Membership | A server stalls | actors/membership/membership | a node that is stalled or has a full disk during a change adopts the new membership afterwards
Membership | Replies are lost | protocol/membership/successor | accepts the current snapshot again without a change
Membership | A node is killed | protocol/membership/successor | persists a snapshot before using it, so a restart does not bring back the previous one
Membership | A disk is full or failing | actors/membership/membership | a node that is stalled or has a full disk during a change adopts the new membership afterwards
Membership | A disk is lost | cli/commands/membership/replace | recreates a lost directory with the same MAC and server, and with new keys that end the old ones
Membership | A disk is lost | cluster/files/backup | a restore recreates the cluster files but not the node stores or logs
Membership | A clock is wrong or jumps | protocol/membership/verify | a machine whose clock is years behind uses the issue time, and still rejects an expired snapshot
Membership | A stale process or old data returns | cluster/files/backup | a restored directory adopts the newest membership, so revoked members do not return
Membership | A stale process or old data returns | actors/membership/duplicateNodes | every validator detects a cloned disk, the clone stops, and the original keeps running
Membership | An input causes a hang or crash | protocol/membership/envelope | any mutated envelope yields the original snapshot or a MembershipError

Ledger | A server stalls | actors/ledger/ledger | a stalled validator does not block the other three, and catches up afterwards
Ledger | A server stalls | actors/ledger/ledger | with %i validators, losing one stalls the ledger but not the clock
Ledger | Replies are lost | actors/ledger/rounds | despite leader changes and message loss, no height gets two blocks and no validator votes twice
Ledger | A node is killed | actors/ledger/ledger.integration | a node that is killed while catching up has no gap or wrong block, and finishes the sync
Ledger | A disk is full or failing | actors/ledger/sync/syncManager.faults | a full disk is not blamed on the peers and causes no request storm
Ledger | A disk is lost | actors/ledger/ledger | a validator starts despite %s, and fetches the ledger from the others
Ledger | A clock is wrong or jumps | actors/ledger/ledger | clocks that are hours off or jump do not affect consensus
Ledger | A stale process or old data returns | actors/ledger/ledger.integration | a validator that was down catches up from the others and votes again
Ledger | An input causes a hang or crash | actors/ledger/sync/syncManager.faults | replies are compressed for peers that support it, and a decompression bomb is rejected

Shared secrets | A server stalls | actors/delivery/deliveries.faults | a request made while the server or the validator is stalled succeeds once it resumes
Shared secrets | Replies are lost | actors/delivery/deliveries | a client that lost the reply gets the same bytes again, even after a server crash
Shared secrets | A node is killed | actors/delivery/deliveries.integration | five clients on three transports get their shares despite a server crash and a key rotation
Shared secrets | A node is killed | long/deliveryFailover | with %i validators, killing the serving one neither loses a share nor confirms one twice
Shared secrets | A disk is full or failing | actors/delivery/deliveries.faults | a full disk rejects a new secret atomically, and existing shares are still delivered
Shared secrets | A disk is lost | storage/replicatedTables/tables | a new writer has every acknowledged write, and the previous writer is fenced
Shared secrets | A disk is lost | actors/delivery/storage/backups | a lost database is reported until a backup is restored or the loss is accepted
Shared secrets | A clock is wrong or jumps | actors/delivery/deliveries | a client with a wrong clock adopts the server's time
Shared secrets | A clock is wrong or jumps | actors/delivery/deliveries | correcting the server's clock rejects no valid request and accepts no replay
Shared secrets | A stale process or old data returns | actors/delivery/storage/backups | a restore keeps the current holder keys, and can be undone
Shared secrets | An input causes a hang or crash | cluster/delivery/serve | hundreds of idle connections neither lock out holders nor interrupt active streams

Folder sync | A server stalls | long/lostReplies | the log of a synced folder stores each acknowledged write exactly once
Folder sync | Replies are lost | replication/server/coordinator.integration | a blob is complete even if the acknowledgement of its last message was lost
Folder sync | A node is killed | replication/replication.integration | three folders converge without data loss after random edits and process kills
Folder sync | A disk is full or failing | replication/replica/transfer/sending | a file of %i bytes is not downloaded until the disk has space
Folder sync | A disk is full or failing | replication/server/coordinator.integration | a full server is reported with advice, and everything is sent once it has space
Folder sync | A disk is lost | replication/replica/replica.recovery | content that the server has lost is uploaded again by a replica that has it
Folder sync | A disk is lost | replication/replica/deletionGuard | a disk mounted over a directory neither deletes the hidden files nor syncs its own
Folder sync | A disk is lost | replication/replica/scanning | after a mass deletion, new files still sync and the deletions wait for confirmation
Folder sync | A clock is wrong or jumps | replication/replica/replica.recovery | setting the clock back does not delay queued changes
Folder sync | A clock is wrong or jumps | replication/replica/replica.recovery | a file written while the clock was hours ahead syncs once it is corrected, as do later edits
Folder sync | A stale process or old data returns | replication/replica/replica.recovery | a server restored from a backup is repopulated, and no replica misses later changes
Folder sync | An input causes a hang or crash | replication/replica/replica | %s: %s is rejected and reported, and other changes are still applied
Folder sync | An input causes a hang or crash | replication/replica/transfer/sending | a named pipe at the path of an incoming file does not block the replica
`;

export interface Coverage {
  /** `feature | fault`, using the page's column and row headings. */
  readonly cell: string;
  readonly file: string;
  readonly title: string;
}

export const coverage: readonly Coverage[] = table
  .split('\n')
  .filter((line) => line !== '')
  .map((line) => {
    const [feature, fault, file = '', title = ''] = line.split(' | ');
    return { cell: `${feature} | ${fault}`, file, title };
  });
