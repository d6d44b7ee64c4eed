/**
 * The RPC methods for the membership (the signed list of a cluster's nodes) and for failure detection between members.
 * A snapshot is one version of that list, and an envelope holds a snapshot with its signatures.
 */

import {
  allRoles,
  callerSchema,
  hex,
  nodeName,
  nodeRoles,
  publicQueryOptions,
  type RpcMethodTable,
  supervisingRoles,
} from '../declaration.ts';
import * as z from '../lazyZod.ts';

const summaryFields = {
  seq: z.int().describe('Sequence number of the snapshot.'),
  issuedAt: z.string().max(40).describe('Issue time in RFC 3339 format, in UTC with up to nine fractional digits.'),
  generation: z
    .int()
    .describe("The administrator's generation. A newer generation supersedes all snapshots from older generations."),
  revoked: z.int().describe('Number of revoked keys.'),
  hash: hex(32).describe('SHA-256 of the signed payload.'),
};

/** An envelope must fit into one NATS message, in which an administrator pushes it. */
const envelopeCharsMax = 1_048_576;

export const membershipMethods = {
  'membership.get': {
    summary: 'Returns the current signed membership envelope.',
    request: z.object({
      range: z
        .object({ offset: z.int().min(0), length: z.int().min(1) })
        .optional()
        .describe("Requests only these characters of the envelope's JSON text."),
      hash: summaryFields.hash
        .optional()
        .describe('Requests this membership instead, if the node has retained it after a rebuild.'),
    }),
    reply: z.object({
      envelope: z.unknown().describe('Null if the reply has a `piece`.'),
      piece: z
        .object({
          node: nodeName.describe('The node that replied.'),
          hash: summaryFields.hash,
          totalLength: z.int().min(1).max(envelopeCharsMax),
          text: z.string(),
        })
        .optional()
        .describe('The requested range. Pieces belong together if their `hash` and `totalLength` are equal.'),
    }),
    ...publicQueryOptions,
  },
  'membership.status': {
    summary:
      "Returns this node's membership snapshot and how many members it can reach. A device reports a validator's count.",
    request: z.object({ brief: z.boolean().optional().describe('Lists only validators in `absent`.') }),
    reply: z.object({
      state: z
        .enum(['unconfigured', 'degraded', 'healthy'])
        .describe(
          '`unconfigured` means that this node is not a member. `healthy` means that it can reach more than half of the members, including itself.',
        ),
      reason: z.string().nullable().describe('Why the state is not `healthy`, or null if it is.'),
      online: z.int().describe('Number of reachable members, including this node.'),
      members: z.int(),
      absent: z.array(nodeName).describe('Up to 100 members that are unreachable.'),
      snapshot: z
        .object({
          ...summaryFields,
          expiresAt: z.string().nullable(),
          adminUntil: z
            .string()
            .describe("When the administrator's proof expires. The snapshot is rejected after that."),
        })
        .nullable()
        .describe('Null until the node has a valid snapshot.'),
    }),
    ...publicQueryOptions,
  },
  'membership.push': {
    summary:
      "Replaces the membership. It is authorised by an administrator's signature, not by the sender's credentials.",
    request: z.object({
      envelope: z.unknown().describe('The envelope, in the format that `membership.get` returns.'),
      by: callerSchema,
    }),
    reply: z.object({
      taken: z.boolean().describe('False if the node already had this snapshot.'),
      seq: z.int(),
      knows: z.array(z.string().max(32)).describe('The optional membership fields that this node supports.'),
    }),
    askedBy: allRoles,
    answeredBy: supervisingRoles,
    any: false,
    audited: true,
  },
  'membership.offer': {
    summary: 'Announces a membership snapshot. Receivers with an older snapshot fetch the new one.',
    request: z.object(summaryFields),
    reply: z.object({ wanted: z.boolean() }),
    askedBy: nodeRoles,
    answeredBy: supervisingRoles,
    any: false,
  },
} as const satisfies RpcMethodTable;

// ── Presence ─────────────────────────────────────────────────────────────────

/** The states of a peer as seen by a node. They are explained in docs/health-reference.md. */
export const peerStates = ['here', 'busy', 'hung', 'gone', 'unknown'] as const;
export type PeerState = (typeof peerStates)[number];

const conditionSchema = z.object({
  followsLeader: z.boolean().describe('Whether the device is synchronised, and its epoch matches the cluster time.'),
  isHealthy: z.boolean().describe('Whether it follows the leader and has no problem or warning to report.'),
  components: z.array(z.string().max(32)).max(8).describe('The health checks of its optional components.'),
  offsetMs: z.int().describe('Its cluster clock minus its system clock.'),
  roundTripMs: z.int().describe('The round-trip time of its clock calibrations, or 0 if it has none.'),
  version: z.string().max(64).optional().describe('Its version of Isochron.'),
});
/** What the validators remember about a device, so that nobody has to poll it. */
export type DeviceCondition = z.infer<typeof conditionSchema>;

const peerStatusSchema = z.object({
  name: nodeName,
  state: z
    .enum(peerStates)
    .describe(
      '`here`: responsive. `busy`: responsive, but its event loop is lagging. `hung`: connected but not replying. `gone`: disconnected. `unknown`: not determined yet, or this node is itself disconnected.',
    ),
  sinceMs: z.number().describe("When the member entered this state, in Unix ms on this node's clock."),
  heardMs: z
    .number()
    .nullable()
    .describe('When this node last received a message from the member, in Unix ms, or null if never.'),
  roundTripMs: z.int().optional().describe('The recent round-trip time to the member, if it was measured.'),
  condition: conditionSchema.optional().describe("A device's own report, unless it may be outdated."),
});
export type PeerStatusReport = z.infer<typeof peerStatusSchema>;

/** Maximum length of the host name and address that a machine reports. */
const locationCharsMax = 120;
/** Maximum number of machines that are reported when several use the same node name. */
export const duplicateMachinesMax = 8;

const machineSchema = z.object({
  start: hex(8).describe('A random ID that is unique to this run of the node process.'),
  place: z.string().max(locationCharsMax).describe("The machine's host name and address."),
  upMs: z.number().describe('How long the machine has been connected.'),
  isMeant: z.boolean().describe("Whether the machine's keys and server address match the membership."),
  isStopped: z.boolean().describe('Whether the machine is inactive because another machine is using its node name.'),
});
/** One of the machines that reply under the same node name. */
export type DuplicateMachine = z.infer<typeof machineSchema>;

const presenceStatusSchema = z.object({
  atMs: z.number().describe("When this report was created, in Unix ms on this node's clock."),
  members: z.array(peerStatusSchema).describe('All other members that run a node, sorted by name.'),
  omitted: z
    .object({
      membership: hex(32).describe('The hash of the membership that lists these devices.'),
      components: z.array(z.string()).describe('The health checks of their optional components.'),
      version: z.string().optional().describe('Their version of Isochron.'),
    })
    .optional()
    .describe('Describes the devices that a `brief` reply leaves out.'),
});

export type PresenceStatus = z.infer<typeof presenceStatusSchema>;

export const presenceMethods = {
  'presence.ping': {
    summary: 'Checks whether a member is responsive.',
    request: z.object({
      back: z
        .boolean()
        .optional()
        .describe('Asks the receiver to ping the caller before replying, to test whether the caller is reachable.'),
      machines: z
        .array(machineSchema)
        .max(duplicateMachinesMax)
        .optional()
        .describe(
          'The machines that currently share this node name, if there are several. Only one of them stays active.',
        ),
    }),
    reply: z.object({
      lateMs: z.int().describe('The maximum event-loop lag since the last report.'),
      heard: z
        .boolean()
        .optional()
        .describe('Whether the caller replied to the `back` ping. Absent if that could not be determined.'),
      machine: machineSchema.optional().describe('Describes the machine, to detect a duplicate node name.'),
      condition: conditionSchema.optional().describe('Sent only by devices.'),
    }),
    askedBy: nodeRoles,
    answeredBy: nodeRoles,
    any: false,
  },
  'presence.status': {
    summary: 'Returns the state of each member as seen by this node.',
    request: z.object({
      brief: z
        .boolean()
        .optional()
        .describe('Lets a validator leave out the healthy devices that have a fast link and a correct clock.'),
    }),
    reply: presenceStatusSchema,
    ...publicQueryOptions,
  },
} as const satisfies RpcMethodTable;
