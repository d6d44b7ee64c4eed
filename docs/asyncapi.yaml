# Generated from protocol/verbs.ts, topics.ts and events.ts by `npm run docs`; a test keeps it up to date.
asyncapi: 3.0.0
info:
  title: Isochron
  version: v1
  description: >
    docs/nats-interface.md explains how to connect, and has recipes.


    Payloads are JSON or CBOR, except for radio messages, which are raw TLV. A reply uses the same format as its
    request.


    Without a `Content-Type` header, an empty payload is read as `{}`, a payload that starts with `{` or `[` as JSON,
    and any

    other payload as CBOR.


    Field names are camelCase, and times are Unix milliseconds. In JSON, fixed-size byte strings are lower-case hex and

    variable-size ones are base64. CBOR must use text map keys, definite-length strings and no tags. Integers are
    limited to

    ±(2^53 - 1), and replies encode integers beyond 32 bits as floats.


    Clients authenticate with nkeys. `x-asked-by` and `x-answered-by` list the roles that may call and serve each
    method.

    Validators and devices may also call the methods `app.<method>` of an application's own actors.
  license:
    name: Apache-2.0
defaultContentType: application/json
servers:
  local:
    host: 127.0.0.1:{port}
    protocol: nats
    description: A server that `isochron up` starts.
    variables:
      port:
        description: Each cluster gets free ports, which `isochron servers` prints.
channels:
  event.epochBegan:
    address: iso.v1.{cluster}.say.{from}.event.epochBegan
    summary: A new epoch has begun.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      event:
        payload:
          $ref: "#/components/schemas/EventEpochBegan"
        examples:
          - payload:
              id: epochBegan:7
              type: epochBegan
              node: validator-1
              atMs: 1800000035002
              epoch: 7
              epochStartMs: 1800000035000
              epochDurationMs: 5000
              synchronized: true
  event.leaderChanged:
    address: iso.v1.{cluster}.say.{from}.event.leaderChanged
    summary: A leader has started a new term.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      event:
        payload:
          $ref: "#/components/schemas/EventLeaderChanged"
        examples:
          - payload:
              id: leaderChanged:513:validator-1
              type: leaderChanged
              node: validator-1
              atMs: 1800000035002
              leader: validator-1
              term: 513
  event.membershipChanged:
    address: iso.v1.{cluster}.say.{from}.event.membershipChanged
    summary: A new version of the membership has been accepted.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      event:
        payload:
          $ref: "#/components/schemas/EventMembershipChanged"
        examples:
          - payload:
              id: membershipChanged:2:9c41d07be2a35f68
              type: membershipChanged
              node: validator-1
              atMs: 1800000035002
              version: 2
              added:
                - device-2
              removed: []
  event.tokenRevoked:
    address: iso.v1.{cluster}.say.{from}.event.tokenRevoked
    summary: An admission token has been revoked.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      event:
        payload:
          $ref: "#/components/schemas/EventTokenRevoked"
        examples:
          - payload:
              id: tokenRevoked:3f9a1c0e5b7d42a68c1e0f4b9d2a7c55
              type: tokenRevoked
              node: validator-1
              atMs: 1800000035002
              matId: 3f9a1c0e5b7d42a68c1e0f4b9d2a7c55
  event.actorExited:
    address: iso.v1.{cluster}.say.{from}.event.actorExited
    summary: A supervised actor or process has exited.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      event:
        payload:
          $ref: "#/components/schemas/EventActorExited"
        examples:
          - payload:
              id: actorExited:validator-1:1800000000000:1
              type: actorExited
              node: validator-1
              atMs: 1800000035002
              actor: validator-1/gossip
              incarnation: 1
              reason: killed
              willRestart: true
  event.actorRestarted:
    address: iso.v1.{cluster}.say.{from}.event.actorRestarted
    summary: A supervised actor or process is running again.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      event:
        payload:
          $ref: "#/components/schemas/EventActorRestarted"
        examples:
          - payload:
              id: actorRestarted:validator-1:1800000000000:2
              type: actorRestarted
              node: validator-1
              atMs: 1800000035002
              actor: validator-1/gossip
              incarnation: 2
  say.beacon.beacon:
    address: iso.v1.{cluster}.say.{from}.beacon.beacon
    summary: The signed cluster time, sent by the leader.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x01, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  say.election.coordinator:
    address: iso.v1.{cluster}.say.{from}.election.coordinator
    summary: Announces that a validator has become the leader.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x12, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  say.election.heartbeat:
    address: iso.v1.{cluster}.say.{from}.election.heartbeat
    summary: The leader's heartbeat.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x13, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.election.election:
    address: iso.v1.{cluster}.tell.{to}.{from}.election.election
    summary: Announces that a validator is a candidate for leader.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x10, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.election.answer:
    address: iso.v1.{cluster}.tell.{to}.{from}.election.answer
    summary: A higher-priority validator answers a candidate and takes over the election.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x11, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.resync.request:
    address: iso.v1.{cluster}.tell.{to}.{from}.resync.request
    summary: Requests the cluster time, with a nonce.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x30, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.resync.reply:
    address: iso.v1.{cluster}.tell.{to}.{from}.resync.reply
    summary: The cluster time, with the request nonce as proof of freshness.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x31, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  say.gossip.revoked:
    address: iso.v1.{cluster}.say.{from}.gossip.revoked
    summary: Tokens that were just revoked.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x20, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.gossip.digest:
    address: iso.v1.{cluster}.tell.{to}.{from}.gossip.digest
    summary: A hash of the sender's revocation list. A receiver with a different hash sends its own revocations.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x21, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.gossip.known:
    address: iso.v1.{cluster}.tell.{to}.{from}.gossip.known
    summary: The reply to `gossip.digest`, with a hash of the replying validator's revocations.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x21, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  tell.gossip.entries:
    address: iso.v1.{cluster}.tell.{to}.{from}.gossip.entries
    summary: Revocations that the receiver may be missing.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x20, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  say.presence.here:
    address: iso.v1.{cluster}.say.{from}.presence.here
    summary: A member's heartbeat, with its event-loop lag and the members it has recently lost contact with.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      from:
        $ref: "#/components/parameters/from"
    messages:
      frame:
        headers:
          $ref: "#/components/schemas/Headers"
        contentType: application/vnd.isochron.tlv
        summary: TLV type 0x50, as specified in docs/wire.md.
        payload:
          type: string
          format: binary
  ask.epoch.get:
    address: iso.v1.{cluster}.ask.{to}.{from}.epoch.get
    summary: Returns the current epoch as seen by this node.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/EpochGetRequest"
        examples:
          - payload: {}
  reply.epoch.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/EpochGetReply"
        examples:
          - payload:
              epoch: 7
              epochStartMs: 1800000035000
              epochDurationMs: 5000
              synchronized: true
              toleratedEpochs:
                - 6
                - 7
                - 8
              clusterHead: validator-1
              term: 513
              configVersion: 1
              offsetMs: 0
              lastBeaconMs: 1800000035000
              clocks:
                systemMs: 1800000035500
                earliestMs: 1800000035500
      error:
        $ref: "#/components/messages/error"
  ask.epoch.valid:
    address: iso.v1.{cluster}.ask.{to}.{from}.epoch.valid
    summary: Checks whether an epoch is within tolerance.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/EpochValidRequest"
        examples:
          - payload:
              epoch: 7
  reply.epoch.valid:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/EpochValidReply"
        examples:
          - payload:
              valid: true
      error:
        $ref: "#/components/messages/error"
  ask.config.get:
    address: iso.v1.{cluster}.ask.{to}.{from}.config.get
    summary: Returns the current feature configuration.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ConfigGetRequest"
  reply.config.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ConfigGetReply"
      error:
        $ref: "#/components/messages/error"
  ask.election.get:
    address: iso.v1.{cluster}.ask.{to}.{from}.election.get
    summary: Returns the leader and its term as seen by this validator.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ElectionGetRequest"
        examples:
          - payload: {}
  reply.election.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ElectionGetReply"
        examples:
          - payload:
              clusterHead: validator-1
              term: 513
              state: leading
              sinceMs: 9000
              hadHead: true
              headSilentMs: 0
              fitness: full
              uptimeMs: 12000
      error:
        $ref: "#/components/messages/error"
  ask.membership.get:
    address: iso.v1.{cluster}.ask.{to}.{from}.membership.get
    summary: Returns the current signed membership envelope.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipGetRequest"
  reply.membership.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipGetReply"
      error:
        $ref: "#/components/messages/error"
  ask.membership.status:
    address: iso.v1.{cluster}.ask.{to}.{from}.membership.status
    summary: Returns this node's membership snapshot and how many members it can reach. A device reports a validator's count.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipStatusRequest"
  reply.membership.status:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipStatusReply"
      error:
        $ref: "#/components/messages/error"
  ask.membership.push:
    address: iso.v1.{cluster}.ask.{to}.{from}.membership.push
    summary: Replaces the membership. It is authorised by an administrator's signature, not by the sender's credentials.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipPushRequest"
  reply.membership.push:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipPushReply"
      error:
        $ref: "#/components/messages/error"
  ask.membership.offer:
    address: iso.v1.{cluster}.ask.{to}.{from}.membership.offer
    summary: Announces a membership snapshot. Receivers with an older snapshot fetch the new one.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipOfferRequest"
  reply.membership.offer:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MembershipOfferReply"
      error:
        $ref: "#/components/messages/error"
  ask.presence.ping:
    address: iso.v1.{cluster}.ask.{to}.{from}.presence.ping
    summary: Checks whether a member is responsive.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/PresencePingRequest"
  reply.presence.ping:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/PresencePingReply"
      error:
        $ref: "#/components/messages/error"
  ask.presence.status:
    address: iso.v1.{cluster}.ask.{to}.{from}.presence.status
    summary: Returns the state of each member as seen by this node.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/PresenceStatusRequest"
  reply.presence.status:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/PresenceStatusReply"
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.tree:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.tree
    summary: Returns the supervision tree.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorTreeRequest"
        examples:
          - payload: {}
  reply.supervisor.tree:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/TreeNode"
        examples:
          - payload:
              id: validator-1
              actor: node
              state: running
              status: running
              restarts: 0
              incarnation: 1
              mailbox: 0
              uptimeMs: 35000
              isolation: process
              pid: 4711
              children:
                - id: validator-1/gossip
                  actor: gossip
                  state: idle
                  status: running
                  restarts: 0
                  incarnation: 1
                  mailbox: 0
                  uptimeMs: 35000
                  isolation: inline
                  pid: null
                  children: []
      error:
        $ref: "#/components/messages/error"
  ask.health.get:
    address: iso.v1.{cluster}.ask.{to}.{from}.health.get
    summary: Returns the root of the supervision tree with its health checks. `children` lists only stopped or failed
      children. Operators get the same checks from `supervisor.tree`.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HealthGetRequest"
  reply.health.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/TreeNode"
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.restart:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.restart
    summary: Stops and starts a child.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorRestartRequest"
        examples:
          - payload:
              id: validator-1/gossip
  reply.supervisor.restart:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorRestartReply"
        examples:
          - payload:
              done: true
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.stop:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.stop
    summary: Stops a child until it is started again.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorStopRequest"
        examples:
          - payload:
              id: validator-1/gossip
  reply.supervisor.stop:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorStopReply"
        examples:
          - payload:
              done: true
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.start:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.start
    summary: Starts a stopped child.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorStartRequest"
        examples:
          - payload:
              id: validator-1/gossip
  reply.supervisor.start:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorStartReply"
        examples:
          - payload:
              done: true
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.kill:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.kill
    summary: Kills a child immediately. Its supervisor then restarts it.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorKillRequest"
        examples:
          - payload:
              id: validator-1/gossip
  reply.supervisor.kill:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorKillReply"
        examples:
          - payload:
              done: true
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.deadLetters:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.deadLetters
    summary: Returns unhandled messages and the reason for each.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorDeadLettersRequest"
  reply.supervisor.deadLetters:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorDeadLettersReply"
      error:
        $ref: "#/components/messages/error"
  ask.supervisor.explain:
    address: iso.v1.{cluster}.ask.{to}.{from}.supervisor.explain
    summary: Explains which children would restart and which would stop if a child crashed now.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorExplainRequest"
  reply.supervisor.explain:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SupervisorExplainReply"
      error:
        $ref: "#/components/messages/error"
  ask.log.read:
    address: iso.v1.{cluster}.ask.{to}.{from}.log.read
    summary: Returns the latest lines of a node's log. The node retains about 1,000 lines.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LogReadRequest"
  reply.log.read:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LogReadReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.send:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.send
    summary: Sends an actor one of the events that it accepts from operators.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorSendRequest"
        examples:
          - payload:
              id: validator-1/order
              key: A-17
              event:
                type: pay
                amount: 5
  reply.actor.send:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorSendReply"
        examples:
          - payload:
              done: true
              report:
                effect: transition
                from: placed
                to: paid
      error:
        $ref: "#/components/messages/error"
  ask.actor.interrupt:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.interrupt
    summary: Aborts one of an actor's running tasks, which then fails with the code `INTERRUPTED`.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorInterruptRequest"
  reply.actor.interrupt:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorInterruptReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.delete:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.delete
    summary: Permanently deletes a keyed actor, with its state, timers, history and dead letters.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorDeleteRequest"
        examples:
          - payload:
              id: validator-1/order
              key: A-17
  reply.actor.delete:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorDeleteReply"
        examples:
          - payload:
              deleted: true
              deadLetters: 0
      error:
        $ref: "#/components/messages/error"
  ask.actor.snapshot:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.snapshot
    summary: Returns an actor's state, tags and context. By default, it neither creates nor activates a keyed actor.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorSnapshotRequest"
        examples:
          - payload:
              id: validator-1/order
              key: A-17
              wakes: false
  reply.actor.snapshot:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorSnapshotReply"
        examples:
          - payload:
              id: validator-1/order
              actor: order
              value: paid
              tags: []
              context:
                amount: 5
              operable:
                - pay
      error:
        $ref: "#/components/messages/error"
  ask.actor.keys:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.keys
    summary: Lists the keys of the keyed actors that have state, whether active or passivated. It activates none of them.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorKeysRequest"
        examples:
          - payload:
              id: validator-1/order
              state: paid
  reply.actor.keys:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorKeysReply"
        examples:
          - payload:
              total: 1
              keys:
                - A-17
      error:
        $ref: "#/components/messages/error"
  ask.actor.history:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.history
    summary: Returns an actor's recent state changes from its flight recorder, or a keyed actor's stored history without
      activating it.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorHistoryRequest"
  reply.actor.history:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorHistoryReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.letters:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.letters
    summary: Returns the dead letters of keyed actors, or of jobs with an ID. They are retained until they are resent or
      discarded.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorLettersRequest"
  reply.actor.letters:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorLettersReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.resend:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.resend
    summary: Resends a dead letter to its actor. It is handled only once, even if it is resent repeatedly.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorResendRequest"
  reply.actor.resend:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorResendReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.discard:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.discard
    summary: Permanently deletes a dead letter.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorDiscardRequest"
  reply.actor.discard:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorDiscardReply"
      error:
        $ref: "#/components/messages/error"
  ask.lane.status:
    address: iso.v1.{cluster}.ask.{to}.{from}.lane.status
    summary: Returns the status of a pool's lane. A name that has never been used has no jobs, and is not paused.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LaneStatusRequest"
  reply.lane.status:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LaneStatusReply"
      error:
        $ref: "#/components/messages/error"
  ask.lane.pause:
    address: iso.v1.{cluster}.ask.{to}.{from}.lane.pause
    summary: Pauses a lane. Its running attempts finish.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LanePauseRequest"
  reply.lane.pause:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LanePauseReply"
      error:
        $ref: "#/components/messages/error"
  ask.lane.resume:
    address: iso.v1.{cluster}.ask.{to}.{from}.lane.resume
    summary: Resumes a paused lane.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LaneResumeRequest"
  reply.lane.resume:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LaneResumeReply"
      error:
        $ref: "#/components/messages/error"
  ask.lane.cancelAll:
    address: iso.v1.{cluster}.ask.{to}.{from}.lane.cancelAll
    summary: Cancels up to 1,000 unfinished jobs of a paused lane. Repeat it while the reply has `next`.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LaneCancelAllRequest"
  reply.lane.cancelAll:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LaneCancelAllReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.definition:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.definition
    summary: Returns an actor's statechart as data.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorDefinitionRequest"
  reply.actor.definition:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorDefinitionReply"
      error:
        $ref: "#/components/messages/error"
  ask.actor.preview:
    address: iso.v1.{cluster}.ask.{to}.{from}.actor.preview
    summary: Previews the effect of an event on an actor without sending it. Also works for events that operators cannot send.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorPreviewRequest"
  reply.actor.preview:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/ActorPreviewReply"
      error:
        $ref: "#/components/messages/error"
  ask.live.watch:
    address: iso.v1.{cluster}.ask.{to}.{from}.live.watch
    summary: Starts an actor's inspection stream for a limited time. Repeat the request to keep it running.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LiveWatchRequest"
        examples:
          - payload:
              actor: election
              ttlMs: 10000
              joins: true
  reply.live.watch:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LiveWatchReply"
        examples:
          - payload:
              subject: live.validator-1.election
              ttlMs: 10000
      error:
        $ref: "#/components/messages/error"
  ask.health.counters:
    address: iso.v1.{cluster}.ask.{to}.{from}.health.counters
    summary: Returns this node's counters and histograms.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HealthCountersRequest"
  reply.health.counters:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HealthCountersReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.derive:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.derive
    summary: Returns a device's keys for an epoch, deriving them if they do not exist.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysDeriveRequest"
  reply.keys.derive:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysDeriveReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.get:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.get
    summary: Returns existing keys, selected by device and epoch or by pseudonym.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysGetRequest"
  reply.keys.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysGetReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.replicate:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.replicate
    summary: Copies keys that applications are using to another validator, so that they outlive the sender.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysReplicateRequest"
  reply.keys.replicate:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysReplicateReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.enrol:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.enrol
    summary: "Enrols fleet devices: non-members that get their keys from this validator. Re-enrolling a device replaces its
      key, and ends the keys and tokens of the previous one."
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysEnrolRequest"
  reply.keys.enrol:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysEnrolReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.enrolled:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.enrolled
    summary: Returns a page of enrolled devices that are missing from the calling validator's list or have a different key
      there.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysEnrolledRequest"
  reply.keys.enrolled:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysEnrolledReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.agree:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.agree
    summary: Determines which measured windows and channel positions a device and a validator have in common.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysAgreeRequest"
  reply.keys.agree:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysAgreeReply"
      error:
        $ref: "#/components/messages/error"
  ask.keys.confirm:
    address: iso.v1.{cluster}.ask.{to}.{from}.keys.confirm
    summary: Derives new keys for a device from the radio channel bits shared by the device and this validator.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysConfirmRequest"
  reply.keys.confirm:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeysConfirmReply"
      error:
        $ref: "#/components/messages/error"
  ask.mat.issue:
    address: iso.v1.{cluster}.ask.{to}.{from}.mat.issue
    summary: Issues a token to a device that proves it has its keys.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatIssueRequest"
  reply.mat.issue:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatIssueReply"
      error:
        $ref: "#/components/messages/error"
  ask.mat.grant:
    address: iso.v1.{cluster}.ask.{to}.{from}.mat.grant
    summary: Issues a token on an operator's authority, without a proof.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatGrantRequest"
        examples:
          - payload:
              device: device-1
              epoch: 7
  reply.mat.grant:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatGrantReply"
        examples:
          - payload:
              token: AQIDBAUGBwg=
              mat:
                matId: 3f9a1c0e5b7d42a68c1e0f4b9d2a7c55
                issuers:
                  - validator-1
                devicePseudonym: 5be0c41a77d9023f6e8a1b94
                epoch: 7
                ttlMs: 10000
                region: lab
                issuedAtMs: 1800000035002
      error:
        $ref: "#/components/messages/error"
  ask.mat.verify:
    address: iso.v1.{cluster}.ask.{to}.{from}.mat.verify
    summary: Checks whether a token is currently valid, and returns the reason if it is not.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatVerifyRequest"
        examples:
          - payload:
              token: AQIDBAUGBwg=
  reply.mat.verify:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatVerifyReply"
        examples:
          - payload:
              valid: true
              reason: ok
      error:
        $ref: "#/components/messages/error"
  ask.mat.state:
    address: iso.v1.{cluster}.ask.{to}.{from}.mat.state
    summary: Returns the keys, time and revocations that are needed to verify tokens offline.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatStateRequest"
  reply.mat.state:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatStateReply"
      error:
        $ref: "#/components/messages/error"
  ask.mat.list:
    address: iso.v1.{cluster}.ask.{to}.{from}.mat.list
    summary: Lists the valid tokens known to this validator, including tokens issued by other validators.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatListRequest"
  reply.mat.list:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatListReply"
      error:
        $ref: "#/components/messages/error"
  ask.mat.revoke:
    address: iso.v1.{cluster}.ask.{to}.{from}.mat.revoke
    summary: Revokes one token, or all tokens for a device or pseudonym, on all validators.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatRevokeRequest"
        examples:
          - payload:
              matId: 3f9a1c0e5b7d42a68c1e0f4b9d2a7c55
  reply.mat.revoke:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/MatRevokeReply"
        examples:
          - payload:
              revoked: true
      error:
        $ref: "#/components/messages/error"
  ask.signer.prepare:
    address: iso.v1.{cluster}.ask.{to}.{from}.signer.prepare
    summary: Returns nonce commitments for threshold signing (RFC 9591, round one).
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SignerPrepareRequest"
  reply.signer.prepare:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SignerPrepareReply"
      error:
        $ref: "#/components/messages/error"
  ask.signer.sign:
    address: iso.v1.{cluster}.ask.{to}.{from}.signer.sign
    summary: Returns this validator's share of a token signature (RFC 9591, round two).
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SignerSignRequest"
  reply.signer.sign:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/SignerSignReply"
      error:
        $ref: "#/components/messages/error"
  ask.hardware.status:
    address: iso.v1.{cluster}.ask.{to}.{from}.hardware.status
    summary: Returns the state and reception quality of this node's radio.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HardwareStatusRequest"
  reply.hardware.status:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HardwareStatusReply"
      error:
        $ref: "#/components/messages/error"
  ask.hardware.capture:
    address: iso.v1.{cluster}.ask.{to}.{from}.hardware.capture
    summary: Captures frames for the given duration and returns their statistics.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HardwareCaptureRequest"
  reply.hardware.capture:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/HardwareCaptureReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.keys:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.keys
    summary: Returns the clients' public keys and their administrator approvals.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryKeysRequest"
  reply.delivery.keys:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryKeysReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.deposit:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.deposit
    summary: Stores shares that the caller has split and sealed. The shares can span several requests and take effect once
      all have arrived.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryDepositRequest"
  reply.delivery.deposit:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryDepositReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.secret:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.secret
    summary: Returns the public data of a shared secret, which an administrator needs to sign a new holder set.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliverySecretRequest"
  reply.delivery.secret:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliverySecretReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.upgrade:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.upgrade
    summary: Seals shares that older versions left readable by validators, and deletes the log entries and backups that
      contain them.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryUpgradeRequest"
  reply.delivery.upgrade:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryUpgradeReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.register:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.register
    summary: Registers the public key of a client that will hold shares.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRegisterRequest"
  reply.delivery.register:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRegisterReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.request:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.request
    summary: Returns a client's share, sealed for its key.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRequestRequest"
  reply.delivery.request:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRequestReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.batch:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.batch
    summary: Fetches a client's shares for several backups with a single signed request.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryBatchRequest"
  reply.delivery.batch:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryBatchReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.confirm:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.confirm
    summary: Reports whether a client could read its share, with a proof.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryConfirmRequest"
  reply.delivery.confirm:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryConfirmReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.status:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.status
    summary: Returns the status of a delivery to its client.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryStatusRequest"
  reply.delivery.status:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryStatusReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.contribute:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.contribute
    summary: Submits a holder's contribution to a resharing.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryContributeRequest"
  reply.delivery.contribute:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryContributeReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.reshare:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.reshare
    summary: Starts resharing a backup to other clients without recovering the secret, or reports resharing progress.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryReshareRequest"
  reply.delivery.reshare:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryReshareReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.verify:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.verify
    summary: Asks the holders of one backup, or of all backups, to prove that they can still read their shares.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryVerifyRequest"
  reply.delivery.verify:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryVerifyReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.remove:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.remove
    summary: Stops delivering shares to a client. Its name stays reserved, and only an administrator can register it again.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRemoveRequest"
  reply.delivery.remove:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRemoveReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.holders:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.holders
    summary: Lists the clients, sorted by name.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryHoldersRequest"
  reply.delivery.holders:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryHoldersReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.ready:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.ready
    summary: Succeeds if this validator can deliver shares now, and returns an error otherwise.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryReadyRequest"
  reply.delivery.ready:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryReadyReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.list:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.list
    summary: Lists deliveries, newest first. The reply includes the history if a single delivery is selected.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryListRequest"
  reply.delivery.list:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryListReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.retry:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.retry
    summary: Retries a failed delivery.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRetryRequest"
  reply.delivery.retry:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRetryReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.repair:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.repair
    summary: Checks the stored deliveries for corruption and inconsistencies, and repairs them where possible.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRepairRequest"
  reply.delivery.repair:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRepairReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.restore:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.restore
    summary: Lists the daily backups of the delivery database, newest first, or restores one.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRestoreRequest"
  reply.delivery.restore:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryRestoreReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.name:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.name
    summary: Sets the display name of a backup.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryNameRequest"
  reply.delivery.name:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryNameReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.log:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.log
    summary: Returns the secret-sharing audit log, oldest first.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryLogRequest"
  reply.delivery.log:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryLogReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.follow:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.follow
    summary: Asks another validator to catch up with the delivery log and report its position.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryFollowRequest"
  reply.delivery.follow:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryFollowReply"
      error:
        $ref: "#/components/messages/error"
  ask.delivery.profile:
    address: iso.v1.{cluster}.ask.{to}.{from}.delivery.profile
    summary: Returns the time spent in each delivery step.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryProfileRequest"
  reply.delivery.profile:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/DeliveryProfileReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.status:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.status
    summary: Returns this validator's ledger height and sync progress.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerStatusRequest"
  reply.ledger.status:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerStatusReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.show:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.show
    summary: Returns one block of the ledger.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/toOrAny"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerShowRequest"
  reply.ledger.show:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerShowReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.start:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.start
    summary: Starts syncing now, even after a stop or a halt.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerStartRequest"
  reply.ledger.start:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerStartReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.stop:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.stop
    summary: Stops fetching blocks and voting until `ledger.start` is called.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerStopRequest"
  reply.ledger.stop:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerStopReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.recover:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.recover
    summary: Stores an administrator's authorisation for the current validators to continue a ledger without a quorum.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerRecoverRequest"
  reply.ledger.recover:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerRecoverReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.fetch:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.fetch
    summary: Returns blocks, proofs and snapshots to a node that is catching up.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerFetchRequest"
  reply.ledger.fetch:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerFetchReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.origin:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.origin
    summary: Returns the signed membership whose validators voted on the first block.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerOriginRequest"
  reply.ledger.origin:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerOriginReply"
      error:
        $ref: "#/components/messages/error"
  ask.ledger.round:
    address: iso.v1.{cluster}.ask.{to}.{from}.ledger.round
    summary: Carries one consensus step, in which the leader requests votes or announces a committed block.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      to:
        $ref: "#/components/parameters/to"
      from:
        $ref: "#/components/parameters/from"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerRoundRequest"
  reply.ledger.round:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/LedgerRoundReply"
      error:
        $ref: "#/components/messages/error"
  ask.keyed.send:
    address: "{subject}.send"
    summary: Sends an operable event to a keyed actor, and replies once the resulting state is stored.
    parameters:
      subject:
        $ref: "#/components/parameters/subject"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedSendRequest"
        examples:
          - payload:
              key: A-17
              id: payment-1
              event:
                type: pay
                amount: 5
  reply.keyed.send:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedOutcome"
        examples:
          - payload:
              outcome: handled
              view:
                status: active
                value: paid
                context:
                  amount: 5
                tags: []
                version: 2
      error:
        $ref: "#/components/messages/error"
  ask.keyed.create:
    address: "{subject}.create"
    summary: Creates a keyed actor without an event unless it exists, and replies once its state is stored.
    parameters:
      subject:
        $ref: "#/components/parameters/subject"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedCreateRequest"
        examples:
          - payload:
              key: A-17
              input:
                amount: 5
  reply.keyed.create:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedOutcome"
        examples:
          - payload:
              outcome: handled
              view:
                status: active
                value: paid
                context:
                  amount: 5
                tags: []
                version: 2
      error:
        $ref: "#/components/messages/error"
  ask.keyed.get:
    address: "{subject}.get"
    summary: Reads the stored state of a keyed actor, without creating or activating it.
    parameters:
      subject:
        $ref: "#/components/parameters/subject"
    messages:
      request:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedGetRequest"
        examples:
          - payload:
              key: A-17
  reply.keyed.get:
    address: null
    messages:
      reply:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedState"
        examples:
          - payload:
              key: A-17
              view:
                status: active
                value: paid
                context:
                  amount: 5
                tags: []
                version: 2
      error:
        $ref: "#/components/messages/error"
  keyed.changed:
    address: "{subject}.changed.{key}"
    summary: The new state of a keyed actor, published at most once after it is stored.
    parameters:
      subject:
        $ref: "#/components/parameters/subject"
      key:
        $ref: "#/components/parameters/key"
    messages:
      state:
        headers:
          $ref: "#/components/schemas/Headers"
        payload:
          $ref: "#/components/schemas/KeyedState"
  live:
    address: iso.v1.{cluster}.live.{node}.{actor}
    summary: Inspection events of an actor, published while a `live.watch` lease is active.
    parameters:
      cluster:
        $ref: "#/components/parameters/cluster"
      node:
        $ref: "#/components/parameters/node"
      actor:
        $ref: "#/components/parameters/actor"
    messages:
      envelope:
        payload:
          $ref: "#/components/schemas/LiveEnvelope"
  discovery.PING:
    address: $SRV.PING
    summary: The NATS ADR-32 PING request for each node's `isochron` service. It is also served on `$SRV.PING.isochron[.<id>]`.
    messages:
      question:
        payload: {}
  discovery.INFO:
    address: $SRV.INFO
    summary: The NATS ADR-32 INFO request for each node's `isochron` service. It is also served on `$SRV.INFO.isochron[.<id>]`.
    messages:
      question:
        payload: {}
  discovery.STATS:
    address: $SRV.STATS
    summary: The NATS ADR-32 STATS request for each node's `isochron` service. It is also served on
      `$SRV.STATS.isochron[.<id>]`.
    messages:
      question:
        payload: {}
operations:
  event.epochBegan:
    action: send
    summary: A new epoch has begun.
    channel:
      $ref: "#/channels/event.epochBegan"
    x-published-by:
      - validator
    x-read-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
  event.leaderChanged:
    action: send
    summary: A leader has started a new term.
    channel:
      $ref: "#/channels/event.leaderChanged"
    x-published-by:
      - validator
    x-read-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
  event.membershipChanged:
    action: send
    summary: A new version of the membership has been accepted.
    channel:
      $ref: "#/channels/event.membershipChanged"
    x-published-by:
      - validator
    x-read-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
  event.tokenRevoked:
    action: send
    summary: An admission token has been revoked.
    channel:
      $ref: "#/channels/event.tokenRevoked"
    x-published-by:
      - validator
    x-read-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
  event.actorExited:
    action: send
    summary: A supervised actor or process has exited.
    channel:
      $ref: "#/channels/event.actorExited"
    x-published-by:
      - validator
      - device
      - host
    x-read-by:
      - host
      - operator
      - viewer
  event.actorRestarted:
    action: send
    summary: A supervised actor or process is running again.
    channel:
      $ref: "#/channels/event.actorRestarted"
    x-published-by:
      - validator
      - device
      - host
    x-read-by:
      - host
      - operator
      - viewer
  send.say.beacon.beacon:
    action: send
    summary: The signed cluster time, sent by the leader.
    channel:
      $ref: "#/channels/say.beacon.beacon"
  receive.say.beacon.beacon:
    action: receive
    summary: The signed cluster time, sent by the leader.
    channel:
      $ref: "#/channels/say.beacon.beacon"
  send.say.election.coordinator:
    action: send
    summary: Announces that a validator has become the leader.
    channel:
      $ref: "#/channels/say.election.coordinator"
  receive.say.election.coordinator:
    action: receive
    summary: Announces that a validator has become the leader.
    channel:
      $ref: "#/channels/say.election.coordinator"
  send.say.election.heartbeat:
    action: send
    summary: The leader's heartbeat.
    channel:
      $ref: "#/channels/say.election.heartbeat"
  receive.say.election.heartbeat:
    action: receive
    summary: The leader's heartbeat.
    channel:
      $ref: "#/channels/say.election.heartbeat"
  send.tell.election.election:
    action: send
    summary: Announces that a validator is a candidate for leader.
    channel:
      $ref: "#/channels/tell.election.election"
  receive.tell.election.election:
    action: receive
    summary: Announces that a validator is a candidate for leader.
    channel:
      $ref: "#/channels/tell.election.election"
  send.tell.election.answer:
    action: send
    summary: A higher-priority validator answers a candidate and takes over the election.
    channel:
      $ref: "#/channels/tell.election.answer"
  receive.tell.election.answer:
    action: receive
    summary: A higher-priority validator answers a candidate and takes over the election.
    channel:
      $ref: "#/channels/tell.election.answer"
  send.tell.resync.request:
    action: send
    summary: Requests the cluster time, with a nonce.
    channel:
      $ref: "#/channels/tell.resync.request"
  receive.tell.resync.request:
    action: receive
    summary: Requests the cluster time, with a nonce.
    channel:
      $ref: "#/channels/tell.resync.request"
  send.tell.resync.reply:
    action: send
    summary: The cluster time, with the request nonce as proof of freshness.
    channel:
      $ref: "#/channels/tell.resync.reply"
  receive.tell.resync.reply:
    action: receive
    summary: The cluster time, with the request nonce as proof of freshness.
    channel:
      $ref: "#/channels/tell.resync.reply"
  send.say.gossip.revoked:
    action: send
    summary: Tokens that were just revoked.
    channel:
      $ref: "#/channels/say.gossip.revoked"
  receive.say.gossip.revoked:
    action: receive
    summary: Tokens that were just revoked.
    channel:
      $ref: "#/channels/say.gossip.revoked"
  send.tell.gossip.digest:
    action: send
    summary: A hash of the sender's revocation list. A receiver with a different hash sends its own revocations.
    channel:
      $ref: "#/channels/tell.gossip.digest"
  receive.tell.gossip.digest:
    action: receive
    summary: A hash of the sender's revocation list. A receiver with a different hash sends its own revocations.
    channel:
      $ref: "#/channels/tell.gossip.digest"
  send.tell.gossip.known:
    action: send
    summary: The reply to `gossip.digest`, with a hash of the replying validator's revocations.
    channel:
      $ref: "#/channels/tell.gossip.known"
  receive.tell.gossip.known:
    action: receive
    summary: The reply to `gossip.digest`, with a hash of the replying validator's revocations.
    channel:
      $ref: "#/channels/tell.gossip.known"
  send.tell.gossip.entries:
    action: send
    summary: Revocations that the receiver may be missing.
    channel:
      $ref: "#/channels/tell.gossip.entries"
  receive.tell.gossip.entries:
    action: receive
    summary: Revocations that the receiver may be missing.
    channel:
      $ref: "#/channels/tell.gossip.entries"
  send.say.presence.here:
    action: send
    summary: A member's heartbeat, with its event-loop lag and the members it has recently lost contact with.
    channel:
      $ref: "#/channels/say.presence.here"
  receive.say.presence.here:
    action: receive
    summary: A member's heartbeat, with its event-loop lag and the members it has recently lost contact with.
    channel:
      $ref: "#/channels/say.presence.here"
  epoch.get:
    action: receive
    summary: Returns the current epoch as seen by this node.
    channel:
      $ref: "#/channels/ask.epoch.get"
    messages:
      - $ref: "#/channels/ask.epoch.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.epoch.get"
      messages:
        - $ref: "#/channels/reply.epoch.get/messages/reply"
        - $ref: "#/channels/reply.epoch.get/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: true
    x-audited: false
  epoch.valid:
    action: receive
    summary: Checks whether an epoch is within tolerance.
    channel:
      $ref: "#/channels/ask.epoch.valid"
    messages:
      - $ref: "#/channels/ask.epoch.valid/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.epoch.valid"
      messages:
        - $ref: "#/channels/reply.epoch.valid/messages/reply"
        - $ref: "#/channels/reply.epoch.valid/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: true
    x-audited: false
  config.get:
    action: receive
    summary: Returns the current feature configuration.
    channel:
      $ref: "#/channels/ask.config.get"
    messages:
      - $ref: "#/channels/ask.config.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.config.get"
      messages:
        - $ref: "#/channels/reply.config.get/messages/reply"
        - $ref: "#/channels/reply.config.get/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: true
    x-audited: false
  election.get:
    action: receive
    summary: Returns the leader and its term as seen by this validator.
    channel:
      $ref: "#/channels/ask.election.get"
    messages:
      - $ref: "#/channels/ask.election.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.election.get"
      messages:
        - $ref: "#/channels/reply.election.get/messages/reply"
        - $ref: "#/channels/reply.election.get/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  membership.get:
    action: receive
    summary: Returns the current signed membership envelope.
    channel:
      $ref: "#/channels/ask.membership.get"
    messages:
      - $ref: "#/channels/ask.membership.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.membership.get"
      messages:
        - $ref: "#/channels/reply.membership.get/messages/reply"
        - $ref: "#/channels/reply.membership.get/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: true
    x-audited: false
  membership.status:
    action: receive
    summary: Returns this node's membership snapshot and how many members it can reach. A device reports a validator's count.
    channel:
      $ref: "#/channels/ask.membership.status"
    messages:
      - $ref: "#/channels/ask.membership.status/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.membership.status"
      messages:
        - $ref: "#/channels/reply.membership.status/messages/reply"
        - $ref: "#/channels/reply.membership.status/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: true
    x-audited: false
  membership.push:
    action: receive
    summary: Replaces the membership. It is authorised by an administrator's signature, not by the sender's credentials.
    channel:
      $ref: "#/channels/ask.membership.push"
    messages:
      - $ref: "#/channels/ask.membership.push/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.membership.push"
      messages:
        - $ref: "#/channels/reply.membership.push/messages/reply"
        - $ref: "#/channels/reply.membership.push/messages/error"
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  membership.offer:
    action: receive
    summary: Announces a membership snapshot. Receivers with an older snapshot fetch the new one.
    channel:
      $ref: "#/channels/ask.membership.offer"
    messages:
      - $ref: "#/channels/ask.membership.offer/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.membership.offer"
      messages:
        - $ref: "#/channels/reply.membership.offer/messages/reply"
        - $ref: "#/channels/reply.membership.offer/messages/error"
    x-asked-by:
      - validator
      - device
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  presence.ping:
    action: receive
    summary: Checks whether a member is responsive.
    channel:
      $ref: "#/channels/ask.presence.ping"
    messages:
      - $ref: "#/channels/ask.presence.ping/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.presence.ping"
      messages:
        - $ref: "#/channels/reply.presence.ping/messages/reply"
        - $ref: "#/channels/reply.presence.ping/messages/error"
    x-asked-by:
      - validator
      - device
    x-answered-by:
      - validator
      - device
    x-any: false
    x-audited: false
  presence.status:
    action: receive
    summary: Returns the state of each member as seen by this node.
    channel:
      $ref: "#/channels/ask.presence.status"
    messages:
      - $ref: "#/channels/ask.presence.status/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.presence.status"
      messages:
        - $ref: "#/channels/reply.presence.status/messages/reply"
        - $ref: "#/channels/reply.presence.status/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: true
    x-audited: false
  supervisor.tree:
    action: receive
    summary: Returns the supervision tree.
    channel:
      $ref: "#/channels/ask.supervisor.tree"
    messages:
      - $ref: "#/channels/ask.supervisor.tree/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.tree"
      messages:
        - $ref: "#/channels/reply.supervisor.tree/messages/reply"
        - $ref: "#/channels/reply.supervisor.tree/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  health.get:
    action: receive
    summary: Returns the root of the supervision tree with its health checks. `children` lists only stopped or failed
      children. Operators get the same checks from `supervisor.tree`.
    channel:
      $ref: "#/channels/ask.health.get"
    messages:
      - $ref: "#/channels/ask.health.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.health.get"
      messages:
        - $ref: "#/channels/reply.health.get/messages/reply"
        - $ref: "#/channels/reply.health.get/messages/error"
    x-asked-by:
      - validator
      - device
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  supervisor.restart:
    action: receive
    summary: Stops and starts a child.
    channel:
      $ref: "#/channels/ask.supervisor.restart"
    messages:
      - $ref: "#/channels/ask.supervisor.restart/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.restart"
      messages:
        - $ref: "#/channels/reply.supervisor.restart/messages/reply"
        - $ref: "#/channels/reply.supervisor.restart/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  supervisor.stop:
    action: receive
    summary: Stops a child until it is started again.
    channel:
      $ref: "#/channels/ask.supervisor.stop"
    messages:
      - $ref: "#/channels/ask.supervisor.stop/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.stop"
      messages:
        - $ref: "#/channels/reply.supervisor.stop/messages/reply"
        - $ref: "#/channels/reply.supervisor.stop/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  supervisor.start:
    action: receive
    summary: Starts a stopped child.
    channel:
      $ref: "#/channels/ask.supervisor.start"
    messages:
      - $ref: "#/channels/ask.supervisor.start/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.start"
      messages:
        - $ref: "#/channels/reply.supervisor.start/messages/reply"
        - $ref: "#/channels/reply.supervisor.start/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  supervisor.kill:
    action: receive
    summary: Kills a child immediately. Its supervisor then restarts it.
    channel:
      $ref: "#/channels/ask.supervisor.kill"
    messages:
      - $ref: "#/channels/ask.supervisor.kill/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.kill"
      messages:
        - $ref: "#/channels/reply.supervisor.kill/messages/reply"
        - $ref: "#/channels/reply.supervisor.kill/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  supervisor.deadLetters:
    action: receive
    summary: Returns unhandled messages and the reason for each.
    channel:
      $ref: "#/channels/ask.supervisor.deadLetters"
    messages:
      - $ref: "#/channels/ask.supervisor.deadLetters/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.deadLetters"
      messages:
        - $ref: "#/channels/reply.supervisor.deadLetters/messages/reply"
        - $ref: "#/channels/reply.supervisor.deadLetters/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  supervisor.explain:
    action: receive
    summary: Explains which children would restart and which would stop if a child crashed now.
    channel:
      $ref: "#/channels/ask.supervisor.explain"
    messages:
      - $ref: "#/channels/ask.supervisor.explain/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.supervisor.explain"
      messages:
        - $ref: "#/channels/reply.supervisor.explain/messages/reply"
        - $ref: "#/channels/reply.supervisor.explain/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  log.read:
    action: receive
    summary: Returns the latest lines of a node's log. The node retains about 1,000 lines.
    channel:
      $ref: "#/channels/ask.log.read"
    messages:
      - $ref: "#/channels/ask.log.read/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.log.read"
      messages:
        - $ref: "#/channels/reply.log.read/messages/reply"
        - $ref: "#/channels/reply.log.read/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
    x-any: false
    x-audited: false
  actor.send:
    action: receive
    summary: Sends an actor one of the events that it accepts from operators.
    channel:
      $ref: "#/channels/ask.actor.send"
    messages:
      - $ref: "#/channels/ask.actor.send/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.send"
      messages:
        - $ref: "#/channels/reply.actor.send/messages/reply"
        - $ref: "#/channels/reply.actor.send/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  actor.interrupt:
    action: receive
    summary: Aborts one of an actor's running tasks, which then fails with the code `INTERRUPTED`.
    channel:
      $ref: "#/channels/ask.actor.interrupt"
    messages:
      - $ref: "#/channels/ask.actor.interrupt/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.interrupt"
      messages:
        - $ref: "#/channels/reply.actor.interrupt/messages/reply"
        - $ref: "#/channels/reply.actor.interrupt/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  actor.delete:
    action: receive
    summary: Permanently deletes a keyed actor, with its state, timers, history and dead letters.
    channel:
      $ref: "#/channels/ask.actor.delete"
    messages:
      - $ref: "#/channels/ask.actor.delete/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.delete"
      messages:
        - $ref: "#/channels/reply.actor.delete/messages/reply"
        - $ref: "#/channels/reply.actor.delete/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  actor.snapshot:
    action: receive
    summary: Returns an actor's state, tags and context. By default, it neither creates nor activates a keyed actor.
    channel:
      $ref: "#/channels/ask.actor.snapshot"
    messages:
      - $ref: "#/channels/ask.actor.snapshot/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.snapshot"
      messages:
        - $ref: "#/channels/reply.actor.snapshot/messages/reply"
        - $ref: "#/channels/reply.actor.snapshot/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  actor.keys:
    action: receive
    summary: Lists the keys of the keyed actors that have state, whether active or passivated. It activates none of them.
    channel:
      $ref: "#/channels/ask.actor.keys"
    messages:
      - $ref: "#/channels/ask.actor.keys/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.keys"
      messages:
        - $ref: "#/channels/reply.actor.keys/messages/reply"
        - $ref: "#/channels/reply.actor.keys/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  actor.history:
    action: receive
    summary: Returns an actor's recent state changes from its flight recorder, or a keyed actor's stored history without
      activating it.
    channel:
      $ref: "#/channels/ask.actor.history"
    messages:
      - $ref: "#/channels/ask.actor.history/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.history"
      messages:
        - $ref: "#/channels/reply.actor.history/messages/reply"
        - $ref: "#/channels/reply.actor.history/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  actor.letters:
    action: receive
    summary: Returns the dead letters of keyed actors, or of jobs with an ID. They are retained until they are resent or
      discarded.
    channel:
      $ref: "#/channels/ask.actor.letters"
    messages:
      - $ref: "#/channels/ask.actor.letters/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.letters"
      messages:
        - $ref: "#/channels/reply.actor.letters/messages/reply"
        - $ref: "#/channels/reply.actor.letters/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  actor.resend:
    action: receive
    summary: Resends a dead letter to its actor. It is handled only once, even if it is resent repeatedly.
    channel:
      $ref: "#/channels/ask.actor.resend"
    messages:
      - $ref: "#/channels/ask.actor.resend/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.resend"
      messages:
        - $ref: "#/channels/reply.actor.resend/messages/reply"
        - $ref: "#/channels/reply.actor.resend/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  actor.discard:
    action: receive
    summary: Permanently deletes a dead letter.
    channel:
      $ref: "#/channels/ask.actor.discard"
    messages:
      - $ref: "#/channels/ask.actor.discard/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.discard"
      messages:
        - $ref: "#/channels/reply.actor.discard/messages/reply"
        - $ref: "#/channels/reply.actor.discard/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  lane.status:
    action: receive
    summary: Returns the status of a pool's lane. A name that has never been used has no jobs, and is not paused.
    channel:
      $ref: "#/channels/ask.lane.status"
    messages:
      - $ref: "#/channels/ask.lane.status/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.lane.status"
      messages:
        - $ref: "#/channels/reply.lane.status/messages/reply"
        - $ref: "#/channels/reply.lane.status/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  lane.pause:
    action: receive
    summary: Pauses a lane. Its running attempts finish.
    channel:
      $ref: "#/channels/ask.lane.pause"
    messages:
      - $ref: "#/channels/ask.lane.pause/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.lane.pause"
      messages:
        - $ref: "#/channels/reply.lane.pause/messages/reply"
        - $ref: "#/channels/reply.lane.pause/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  lane.resume:
    action: receive
    summary: Resumes a paused lane.
    channel:
      $ref: "#/channels/ask.lane.resume"
    messages:
      - $ref: "#/channels/ask.lane.resume/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.lane.resume"
      messages:
        - $ref: "#/channels/reply.lane.resume/messages/reply"
        - $ref: "#/channels/reply.lane.resume/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  lane.cancelAll:
    action: receive
    summary: Cancels up to 1,000 unfinished jobs of a paused lane. Repeat it while the reply has `next`.
    channel:
      $ref: "#/channels/ask.lane.cancelAll"
    messages:
      - $ref: "#/channels/ask.lane.cancelAll/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.lane.cancelAll"
      messages:
        - $ref: "#/channels/reply.lane.cancelAll/messages/reply"
        - $ref: "#/channels/reply.lane.cancelAll/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: true
  actor.definition:
    action: receive
    summary: Returns an actor's statechart as data.
    channel:
      $ref: "#/channels/ask.actor.definition"
    messages:
      - $ref: "#/channels/ask.actor.definition/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.definition"
      messages:
        - $ref: "#/channels/reply.actor.definition/messages/reply"
        - $ref: "#/channels/reply.actor.definition/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  actor.preview:
    action: receive
    summary: Previews the effect of an event on an actor without sending it. Also works for events that operators cannot send.
    channel:
      $ref: "#/channels/ask.actor.preview"
    messages:
      - $ref: "#/channels/ask.actor.preview/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.actor.preview"
      messages:
        - $ref: "#/channels/reply.actor.preview/messages/reply"
        - $ref: "#/channels/reply.actor.preview/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  live.watch:
    action: receive
    summary: Starts an actor's inspection stream for a limited time. Repeat the request to keep it running.
    channel:
      $ref: "#/channels/ask.live.watch"
    messages:
      - $ref: "#/channels/ask.live.watch/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.live.watch"
      messages:
        - $ref: "#/channels/reply.live.watch/messages/reply"
        - $ref: "#/channels/reply.live.watch/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
      - host
    x-any: false
    x-audited: false
  health.counters:
    action: receive
    summary: Returns this node's counters and histograms.
    channel:
      $ref: "#/channels/ask.health.counters"
    messages:
      - $ref: "#/channels/ask.health.counters/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.health.counters"
      messages:
        - $ref: "#/channels/reply.health.counters/messages/reply"
        - $ref: "#/channels/reply.health.counters/messages/error"
    x-asked-by:
      - host
    x-answered-by:
      - validator
      - device
    x-any: false
    x-audited: false
  keys.derive:
    action: receive
    summary: Returns a device's keys for an epoch, deriving them if they do not exist.
    channel:
      $ref: "#/channels/ask.keys.derive"
    messages:
      - $ref: "#/channels/ask.keys.derive/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.derive"
      messages:
        - $ref: "#/channels/reply.keys.derive/messages/reply"
        - $ref: "#/channels/reply.keys.derive/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  keys.get:
    action: receive
    summary: Returns existing keys, selected by device and epoch or by pseudonym.
    channel:
      $ref: "#/channels/ask.keys.get"
    messages:
      - $ref: "#/channels/ask.keys.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.get"
      messages:
        - $ref: "#/channels/reply.keys.get/messages/reply"
        - $ref: "#/channels/reply.keys.get/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  keys.replicate:
    action: receive
    summary: Copies keys that applications are using to another validator, so that they outlive the sender.
    channel:
      $ref: "#/channels/ask.keys.replicate"
    messages:
      - $ref: "#/channels/ask.keys.replicate/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.replicate"
      messages:
        - $ref: "#/channels/reply.keys.replicate/messages/reply"
        - $ref: "#/channels/reply.keys.replicate/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  keys.enrol:
    action: receive
    summary: "Enrols fleet devices: non-members that get their keys from this validator. Re-enrolling a device replaces its
      key, and ends the keys and tokens of the previous one."
    channel:
      $ref: "#/channels/ask.keys.enrol"
    messages:
      - $ref: "#/channels/ask.keys.enrol/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.enrol"
      messages:
        - $ref: "#/channels/reply.keys.enrol/messages/reply"
        - $ref: "#/channels/reply.keys.enrol/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  keys.enrolled:
    action: receive
    summary: Returns a page of enrolled devices that are missing from the calling validator's list or have a different key
      there.
    channel:
      $ref: "#/channels/ask.keys.enrolled"
    messages:
      - $ref: "#/channels/ask.keys.enrolled/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.enrolled"
      messages:
        - $ref: "#/channels/reply.keys.enrolled/messages/reply"
        - $ref: "#/channels/reply.keys.enrolled/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  keys.agree:
    action: receive
    summary: Determines which measured windows and channel positions a device and a validator have in common.
    channel:
      $ref: "#/channels/ask.keys.agree"
    messages:
      - $ref: "#/channels/ask.keys.agree/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.agree"
      messages:
        - $ref: "#/channels/reply.keys.agree/messages/reply"
        - $ref: "#/channels/reply.keys.agree/messages/error"
    x-asked-by:
      - device
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  keys.confirm:
    action: receive
    summary: Derives new keys for a device from the radio channel bits shared by the device and this validator.
    channel:
      $ref: "#/channels/ask.keys.confirm"
    messages:
      - $ref: "#/channels/ask.keys.confirm/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keys.confirm"
      messages:
        - $ref: "#/channels/reply.keys.confirm/messages/reply"
        - $ref: "#/channels/reply.keys.confirm/messages/error"
    x-asked-by:
      - device
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  mat.issue:
    action: receive
    summary: Issues a token to a device that proves it has its keys.
    channel:
      $ref: "#/channels/ask.mat.issue"
    messages:
      - $ref: "#/channels/ask.mat.issue/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.mat.issue"
      messages:
        - $ref: "#/channels/reply.mat.issue/messages/reply"
        - $ref: "#/channels/reply.mat.issue/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  mat.grant:
    action: receive
    summary: Issues a token on an operator's authority, without a proof.
    channel:
      $ref: "#/channels/ask.mat.grant"
    messages:
      - $ref: "#/channels/ask.mat.grant/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.mat.grant"
      messages:
        - $ref: "#/channels/reply.mat.grant/messages/reply"
        - $ref: "#/channels/reply.mat.grant/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: true
    x-audited: true
  mat.verify:
    action: receive
    summary: Checks whether a token is currently valid, and returns the reason if it is not.
    channel:
      $ref: "#/channels/ask.mat.verify"
    messages:
      - $ref: "#/channels/ask.mat.verify/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.mat.verify"
      messages:
        - $ref: "#/channels/reply.mat.verify/messages/reply"
        - $ref: "#/channels/reply.mat.verify/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  mat.state:
    action: receive
    summary: Returns the keys, time and revocations that are needed to verify tokens offline.
    channel:
      $ref: "#/channels/ask.mat.state"
    messages:
      - $ref: "#/channels/ask.mat.state/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.mat.state"
      messages:
        - $ref: "#/channels/reply.mat.state/messages/reply"
        - $ref: "#/channels/reply.mat.state/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  mat.list:
    action: receive
    summary: Lists the valid tokens known to this validator, including tokens issued by other validators.
    channel:
      $ref: "#/channels/ask.mat.list"
    messages:
      - $ref: "#/channels/ask.mat.list/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.mat.list"
      messages:
        - $ref: "#/channels/reply.mat.list/messages/reply"
        - $ref: "#/channels/reply.mat.list/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - host
      - operator
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  mat.revoke:
    action: receive
    summary: Revokes one token, or all tokens for a device or pseudonym, on all validators.
    channel:
      $ref: "#/channels/ask.mat.revoke"
    messages:
      - $ref: "#/channels/ask.mat.revoke/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.mat.revoke"
      messages:
        - $ref: "#/channels/reply.mat.revoke/messages/reply"
        - $ref: "#/channels/reply.mat.revoke/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - host
      - operator
    x-answered-by:
      - validator
    x-any: true
    x-audited: true
  signer.prepare:
    action: receive
    summary: Returns nonce commitments for threshold signing (RFC 9591, round one).
    channel:
      $ref: "#/channels/ask.signer.prepare"
    messages:
      - $ref: "#/channels/ask.signer.prepare/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.signer.prepare"
      messages:
        - $ref: "#/channels/reply.signer.prepare/messages/reply"
        - $ref: "#/channels/reply.signer.prepare/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  signer.sign:
    action: receive
    summary: Returns this validator's share of a token signature (RFC 9591, round two).
    channel:
      $ref: "#/channels/ask.signer.sign"
    messages:
      - $ref: "#/channels/ask.signer.sign/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.signer.sign"
      messages:
        - $ref: "#/channels/reply.signer.sign/messages/reply"
        - $ref: "#/channels/reply.signer.sign/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  hardware.status:
    action: receive
    summary: Returns the state and reception quality of this node's radio.
    channel:
      $ref: "#/channels/ask.hardware.status"
    messages:
      - $ref: "#/channels/ask.hardware.status/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.hardware.status"
      messages:
        - $ref: "#/channels/reply.hardware.status/messages/reply"
        - $ref: "#/channels/reply.hardware.status/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: false
    x-audited: false
  hardware.capture:
    action: receive
    summary: Captures frames for the given duration and returns their statistics.
    channel:
      $ref: "#/channels/ask.hardware.capture"
    messages:
      - $ref: "#/channels/ask.hardware.capture/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.hardware.capture"
      messages:
        - $ref: "#/channels/reply.hardware.capture/messages/reply"
        - $ref: "#/channels/reply.hardware.capture/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
      - device
    x-any: false
    x-audited: false
  delivery.keys:
    action: receive
    summary: Returns the clients' public keys and their administrator approvals.
    channel:
      $ref: "#/channels/ask.delivery.keys"
    messages:
      - $ref: "#/channels/ask.delivery.keys/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.keys"
      messages:
        - $ref: "#/channels/reply.delivery.keys/messages/reply"
        - $ref: "#/channels/reply.delivery.keys/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.deposit:
    action: receive
    summary: Stores shares that the caller has split and sealed. The shares can span several requests and take effect once
      all have arrived.
    channel:
      $ref: "#/channels/ask.delivery.deposit"
    messages:
      - $ref: "#/channels/ask.delivery.deposit/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.deposit"
      messages:
        - $ref: "#/channels/reply.delivery.deposit/messages/reply"
        - $ref: "#/channels/reply.delivery.deposit/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.secret:
    action: receive
    summary: Returns the public data of a shared secret, which an administrator needs to sign a new holder set.
    channel:
      $ref: "#/channels/ask.delivery.secret"
    messages:
      - $ref: "#/channels/ask.delivery.secret/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.secret"
      messages:
        - $ref: "#/channels/reply.delivery.secret/messages/reply"
        - $ref: "#/channels/reply.delivery.secret/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.upgrade:
    action: receive
    summary: Seals shares that older versions left readable by validators, and deletes the log entries and backups that
      contain them.
    channel:
      $ref: "#/channels/ask.delivery.upgrade"
    messages:
      - $ref: "#/channels/ask.delivery.upgrade/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.upgrade"
      messages:
        - $ref: "#/channels/reply.delivery.upgrade/messages/reply"
        - $ref: "#/channels/reply.delivery.upgrade/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.register:
    action: receive
    summary: Registers the public key of a client that will hold shares.
    channel:
      $ref: "#/channels/ask.delivery.register"
    messages:
      - $ref: "#/channels/ask.delivery.register/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.register"
      messages:
        - $ref: "#/channels/reply.delivery.register/messages/reply"
        - $ref: "#/channels/reply.delivery.register/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.request:
    action: receive
    summary: Returns a client's share, sealed for its key.
    channel:
      $ref: "#/channels/ask.delivery.request"
    messages:
      - $ref: "#/channels/ask.delivery.request/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.request"
      messages:
        - $ref: "#/channels/reply.delivery.request/messages/reply"
        - $ref: "#/channels/reply.delivery.request/messages/error"
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.batch:
    action: receive
    summary: Fetches a client's shares for several backups with a single signed request.
    channel:
      $ref: "#/channels/ask.delivery.batch"
    messages:
      - $ref: "#/channels/ask.delivery.batch/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.batch"
      messages:
        - $ref: "#/channels/reply.delivery.batch/messages/reply"
        - $ref: "#/channels/reply.delivery.batch/messages/error"
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.confirm:
    action: receive
    summary: Reports whether a client could read its share, with a proof.
    channel:
      $ref: "#/channels/ask.delivery.confirm"
    messages:
      - $ref: "#/channels/ask.delivery.confirm/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.confirm"
      messages:
        - $ref: "#/channels/reply.delivery.confirm/messages/reply"
        - $ref: "#/channels/reply.delivery.confirm/messages/error"
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.status:
    action: receive
    summary: Returns the status of a delivery to its client.
    channel:
      $ref: "#/channels/ask.delivery.status"
    messages:
      - $ref: "#/channels/ask.delivery.status/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.status"
      messages:
        - $ref: "#/channels/reply.delivery.status/messages/reply"
        - $ref: "#/channels/reply.delivery.status/messages/error"
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.contribute:
    action: receive
    summary: Submits a holder's contribution to a resharing.
    channel:
      $ref: "#/channels/ask.delivery.contribute"
    messages:
      - $ref: "#/channels/ask.delivery.contribute/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.contribute"
      messages:
        - $ref: "#/channels/reply.delivery.contribute/messages/reply"
        - $ref: "#/channels/reply.delivery.contribute/messages/error"
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.reshare:
    action: receive
    summary: Starts resharing a backup to other clients without recovering the secret, or reports resharing progress.
    channel:
      $ref: "#/channels/ask.delivery.reshare"
    messages:
      - $ref: "#/channels/ask.delivery.reshare/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.reshare"
      messages:
        - $ref: "#/channels/reply.delivery.reshare/messages/reply"
        - $ref: "#/channels/reply.delivery.reshare/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.verify:
    action: receive
    summary: Asks the holders of one backup, or of all backups, to prove that they can still read their shares.
    channel:
      $ref: "#/channels/ask.delivery.verify"
    messages:
      - $ref: "#/channels/ask.delivery.verify/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.verify"
      messages:
        - $ref: "#/channels/reply.delivery.verify/messages/reply"
        - $ref: "#/channels/reply.delivery.verify/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.remove:
    action: receive
    summary: Stops delivering shares to a client. Its name stays reserved, and only an administrator can register it again.
    channel:
      $ref: "#/channels/ask.delivery.remove"
    messages:
      - $ref: "#/channels/ask.delivery.remove/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.remove"
      messages:
        - $ref: "#/channels/reply.delivery.remove/messages/reply"
        - $ref: "#/channels/reply.delivery.remove/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.holders:
    action: receive
    summary: Lists the clients, sorted by name.
    channel:
      $ref: "#/channels/ask.delivery.holders"
    messages:
      - $ref: "#/channels/ask.delivery.holders/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.holders"
      messages:
        - $ref: "#/channels/reply.delivery.holders/messages/reply"
        - $ref: "#/channels/reply.delivery.holders/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.ready:
    action: receive
    summary: Succeeds if this validator can deliver shares now, and returns an error otherwise.
    channel:
      $ref: "#/channels/ask.delivery.ready"
    messages:
      - $ref: "#/channels/ask.delivery.ready/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.ready"
      messages:
        - $ref: "#/channels/reply.delivery.ready/messages/reply"
        - $ref: "#/channels/reply.delivery.ready/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.list:
    action: receive
    summary: Lists deliveries, newest first. The reply includes the history if a single delivery is selected.
    channel:
      $ref: "#/channels/ask.delivery.list"
    messages:
      - $ref: "#/channels/ask.delivery.list/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.list"
      messages:
        - $ref: "#/channels/reply.delivery.list/messages/reply"
        - $ref: "#/channels/reply.delivery.list/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.retry:
    action: receive
    summary: Retries a failed delivery.
    channel:
      $ref: "#/channels/ask.delivery.retry"
    messages:
      - $ref: "#/channels/ask.delivery.retry/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.retry"
      messages:
        - $ref: "#/channels/reply.delivery.retry/messages/reply"
        - $ref: "#/channels/reply.delivery.retry/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.repair:
    action: receive
    summary: Checks the stored deliveries for corruption and inconsistencies, and repairs them where possible.
    channel:
      $ref: "#/channels/ask.delivery.repair"
    messages:
      - $ref: "#/channels/ask.delivery.repair/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.repair"
      messages:
        - $ref: "#/channels/reply.delivery.repair/messages/reply"
        - $ref: "#/channels/reply.delivery.repair/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.restore:
    action: receive
    summary: Lists the daily backups of the delivery database, newest first, or restores one.
    channel:
      $ref: "#/channels/ask.delivery.restore"
    messages:
      - $ref: "#/channels/ask.delivery.restore/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.restore"
      messages:
        - $ref: "#/channels/reply.delivery.restore/messages/reply"
        - $ref: "#/channels/reply.delivery.restore/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.name:
    action: receive
    summary: Sets the display name of a backup.
    channel:
      $ref: "#/channels/ask.delivery.name"
    messages:
      - $ref: "#/channels/ask.delivery.name/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.name"
      messages:
        - $ref: "#/channels/reply.delivery.name/messages/reply"
        - $ref: "#/channels/reply.delivery.name/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  delivery.log:
    action: receive
    summary: Returns the secret-sharing audit log, oldest first.
    channel:
      $ref: "#/channels/ask.delivery.log"
    messages:
      - $ref: "#/channels/ask.delivery.log/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.log"
      messages:
        - $ref: "#/channels/reply.delivery.log/messages/reply"
        - $ref: "#/channels/reply.delivery.log/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.follow:
    action: receive
    summary: Asks another validator to catch up with the delivery log and report its position.
    channel:
      $ref: "#/channels/ask.delivery.follow"
    messages:
      - $ref: "#/channels/ask.delivery.follow/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.follow"
      messages:
        - $ref: "#/channels/reply.delivery.follow/messages/reply"
        - $ref: "#/channels/reply.delivery.follow/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  delivery.profile:
    action: receive
    summary: Returns the time spent in each delivery step.
    channel:
      $ref: "#/channels/ask.delivery.profile"
    messages:
      - $ref: "#/channels/ask.delivery.profile/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.delivery.profile"
      messages:
        - $ref: "#/channels/reply.delivery.profile/messages/reply"
        - $ref: "#/channels/reply.delivery.profile/messages/error"
    x-asked-by:
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  ledger.status:
    action: receive
    summary: Returns this validator's ledger height and sync progress.
    channel:
      $ref: "#/channels/ask.ledger.status"
    messages:
      - $ref: "#/channels/ask.ledger.status/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.status"
      messages:
        - $ref: "#/channels/reply.ledger.status/messages/reply"
        - $ref: "#/channels/reply.ledger.status/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  ledger.show:
    action: receive
    summary: Returns one block of the ledger.
    channel:
      $ref: "#/channels/ask.ledger.show"
    messages:
      - $ref: "#/channels/ask.ledger.show/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.show"
      messages:
        - $ref: "#/channels/reply.ledger.show/messages/reply"
        - $ref: "#/channels/reply.ledger.show/messages/error"
    bindings:
      nats:
        queue: q
    x-asked-by:
      - validator
      - device
      - client
      - host
      - operator
      - viewer
    x-answered-by:
      - validator
    x-any: true
    x-audited: false
  ledger.start:
    action: receive
    summary: Starts syncing now, even after a stop or a halt.
    channel:
      $ref: "#/channels/ask.ledger.start"
    messages:
      - $ref: "#/channels/ask.ledger.start/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.start"
      messages:
        - $ref: "#/channels/reply.ledger.start/messages/reply"
        - $ref: "#/channels/reply.ledger.start/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  ledger.stop:
    action: receive
    summary: Stops fetching blocks and voting until `ledger.start` is called.
    channel:
      $ref: "#/channels/ask.ledger.stop"
    messages:
      - $ref: "#/channels/ask.ledger.stop/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.stop"
      messages:
        - $ref: "#/channels/reply.ledger.stop/messages/reply"
        - $ref: "#/channels/reply.ledger.stop/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  ledger.recover:
    action: receive
    summary: Stores an administrator's authorisation for the current validators to continue a ledger without a quorum.
    channel:
      $ref: "#/channels/ask.ledger.recover"
    messages:
      - $ref: "#/channels/ask.ledger.recover/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.recover"
      messages:
        - $ref: "#/channels/reply.ledger.recover/messages/reply"
        - $ref: "#/channels/reply.ledger.recover/messages/error"
    x-asked-by:
      - host
      - operator
    x-answered-by:
      - validator
    x-any: false
    x-audited: true
  ledger.fetch:
    action: receive
    summary: Returns blocks, proofs and snapshots to a node that is catching up.
    channel:
      $ref: "#/channels/ask.ledger.fetch"
    messages:
      - $ref: "#/channels/ask.ledger.fetch/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.fetch"
      messages:
        - $ref: "#/channels/reply.ledger.fetch/messages/reply"
        - $ref: "#/channels/reply.ledger.fetch/messages/error"
    x-asked-by:
      - validator
      - device
      - client
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  ledger.origin:
    action: receive
    summary: Returns the signed membership whose validators voted on the first block.
    channel:
      $ref: "#/channels/ask.ledger.origin"
    messages:
      - $ref: "#/channels/ask.ledger.origin/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.origin"
      messages:
        - $ref: "#/channels/reply.ledger.origin/messages/reply"
        - $ref: "#/channels/reply.ledger.origin/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  ledger.round:
    action: receive
    summary: Carries one consensus step, in which the leader requests votes or announces a committed block.
    channel:
      $ref: "#/channels/ask.ledger.round"
    messages:
      - $ref: "#/channels/ask.ledger.round/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.ledger.round"
      messages:
        - $ref: "#/channels/reply.ledger.round/messages/reply"
        - $ref: "#/channels/reply.ledger.round/messages/error"
    x-asked-by:
      - validator
    x-answered-by:
      - validator
    x-any: false
    x-audited: false
  keyed.send:
    action: receive
    summary: Sends an operable event to a keyed actor, and replies once the resulting state is stored.
    channel:
      $ref: "#/channels/ask.keyed.send"
    messages:
      - $ref: "#/channels/ask.keyed.send/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keyed.send"
      messages:
        - $ref: "#/channels/reply.keyed.send/messages/reply"
        - $ref: "#/channels/reply.keyed.send/messages/error"
    bindings:
      nats:
        queue: q
  keyed.create:
    action: receive
    summary: Creates a keyed actor without an event unless it exists, and replies once its state is stored.
    channel:
      $ref: "#/channels/ask.keyed.create"
    messages:
      - $ref: "#/channels/ask.keyed.create/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keyed.create"
      messages:
        - $ref: "#/channels/reply.keyed.create/messages/reply"
        - $ref: "#/channels/reply.keyed.create/messages/error"
    bindings:
      nats:
        queue: q
  keyed.get:
    action: receive
    summary: Reads the stored state of a keyed actor, without creating or activating it.
    channel:
      $ref: "#/channels/ask.keyed.get"
    messages:
      - $ref: "#/channels/ask.keyed.get/messages/request"
    reply:
      address:
        description: The reply subject of the request, which must start with `_INBOX.`.
        location: $message.header#/reply-to
      channel:
        $ref: "#/channels/reply.keyed.get"
      messages:
        - $ref: "#/channels/reply.keyed.get/messages/reply"
        - $ref: "#/channels/reply.keyed.get/messages/error"
    bindings:
      nats:
        queue: q
  keyed.changed:
    action: send
    channel:
      $ref: "#/channels/keyed.changed"
  live:
    action: send
    channel:
      $ref: "#/channels/live"
  discovery.PING:
    action: receive
    channel:
      $ref: "#/channels/discovery.PING"
  discovery.INFO:
    action: receive
    channel:
      $ref: "#/channels/discovery.INFO"
  discovery.STATS:
    action: receive
    channel:
      $ref: "#/channels/discovery.STATS"
components:
  parameters:
    cluster:
      description: "`cluster_id` of the membership snapshot, `[a-z0-9-]{1,32}`."
    from:
      description: The sender name. Only that node or user may publish under this name.
    to:
      description: The receiving node.
    toOrAny:
      description: The receiving node, or `any` for any ready validator (queue group `q`).
    node:
      description: The node that is being watched.
    actor:
      description: The actor that is being watched, with one subject token per path segment.
    subject:
      description: The `subject` option that the application passes to `keyed`, such as `shop.order`.
    key:
      description: "The actor key. Bytes outside `A-Z a-z 0-9 _ : @ + ~ ! -` are written as `=` and two hex digits."
  messages:
    error:
      summary: An error reply.
      headers:
        type: object
        required:
          - Nats-Service-Error-Code
          - Nats-Service-Error
        properties:
          Nats-Service-Error-Code:
            type: string
            pattern: ^[0-9]{3}$
            description: An HTTP-style status code.
          Nats-Service-Error:
            type: string
      payload:
        $ref: "#/components/schemas/Error"
  schemas:
    TreeNode:
      type: object
      properties:
        id:
          type: string
        actor:
          type: string
        label:
          description: "For a nats-server: its name in `isochron servers`, if that differs."
          type: string
        state:
          type: string
        value:
          description: The state value that `state` describes, if it has nested or parallel states.
        status:
          type: string
          enum:
            - starting
            - running
            - restarting
            - stopping
            - stopped
            - failed
        restarts:
          type: integer
        incarnation:
          type: integer
        mailbox:
          type: integer
        oldestMs:
          description: Age of the oldest message in the mailbox. Absent if the mailbox is empty.
          type: number
        messages:
          description: Number of messages delivered to the child since it was added.
          type: integer
        loopLagMs:
          description: "For a node: the 99th percentile of event-loop lag over the last few minutes. Lag is measured only while
            clients are requesting it."
          type: number
        nowMs:
          description: "For a node or the host: the machine's clock, in Unix ms."
          type: number
        checks:
          description: "For a node or the host: its health checks."
          type: array
          items:
            type: object
            properties:
              name:
                type: string
              ready:
                type: boolean
              reason:
                description: The cause of a problem.
                type: string
              status:
                description: "Default: `failed` if not ready, `warning` with a reason, otherwise `ok`."
                type: string
                enum:
                  - ok
                  - unknown
                  - warning
                  - failed
              detail:
                description: Details of the result when the check passes.
                type: string
              fix:
                type: object
                properties:
                  advice:
                    type: string
                    description: What the operator should do.
                  command:
                    description: Arguments of the `isochron` command that fixes the problem.
                    type: array
                    items:
                      type: string
                required:
                  - advice
              warning:
                description: A risk that the operator should know of, although the check passes.
                type: string
              placement:
                description: Where the stored data is.
                type: object
                properties:
                  validatorSet:
                    type: string
                    description: The ranks of the validators for which this placement was observed.
                  isSettled:
                    type: boolean
                    description: Whether no server is joining or leaving, and no replica is moving.
                  canRunAlone:
                    type: boolean
                    description: Whether the nats-servers are recent enough to shrink to one server.
                  groups:
                    type: array
                    items:
                      type: object
                      properties:
                        replicas:
                          type: integer
                        holders:
                          type: array
                          items:
                            type: string
                      required:
                        - replicas
                        - holders
                    description: The distinct Raft groups. `holders` has the validator of each replica that is up to date.
                  hosts:
                    type: array
                    items:
                      type: object
                      properties:
                        validator:
                          type: string
                        host:
                          type: string
                      required:
                        - validator
                        - host
                    description: The machine of each server.
                  working:
                    type: array
                    items:
                      type: string
                    description: The validators whose servers can take replicas.
                  soleHolders:
                    type: array
                    items:
                      type: string
                    description: The validators that may have the only copy of some data.
                required:
                  - validatorSet
                  - isSettled
                  - canRunAlone
                  - groups
                  - hosts
                  - working
                  - soleHolders
              sharesServer:
                description: Whether all nodes use one nats-server.
                type: boolean
              threshold:
                description: The number of validators that must sign a token.
                type: integer
              installedRank:
                description: The rank for which `replace` has prepared the validator's directory, or 0 for any other directory.
                type: integer
              version:
                description: The version of Isochron that the node runs.
                type: string
              needsAdministrator:
                description: Whether the fix is a due membership change.
                type: boolean
              revokedMember:
                description: A listed member whose revocation a rebuilt cluster has inherited.
                type: string
              needsRecovery:
                description: Whether the ledger is waiting for an administrator.
                type: boolean
              needsNewCa:
                description: Whether the CA is waiting to be replaced by an administrator.
                type: boolean
              parameters:
                description: The values from the node's file, until `isochron upgrade` has signed the parameters.
                type: object
                propertyNames:
                  type: string
                additionalProperties: {}
              routeSecret:
                description: The removed validators that know the route secret, and the ranks of the current ones.
                type: object
                properties:
                  formerHolders:
                    type: array
                    items:
                      type: string
                  validatorSet:
                    type: string
                required:
                  - formerHolders
                  - validatorSet
            required:
              - name
              - ready
        uptimeMs:
          type: number
        isolation:
          type: string
          enum:
            - inline
            - thread
            - process
        pid:
          anyOf:
            - type: integer
            - type: "null"
        lastExit:
          $ref: "#/components/schemas/ExitReason"
        crashLoop:
          description: Present while the child keeps crashing (docs/health.md).
          type: object
          properties:
            count:
              type: integer
              description: Number of crashes in the series.
            durationMs:
              type: number
              description: Time since the first of them.
            detail:
              type: string
              description: The reason for the last one.
            key:
              description: The keyed actor that crashes.
              type: string
          required:
            - count
            - durationMs
            - detail
        escalation:
          description: For a supervisor that has escalated a failure.
          type: object
          properties:
            count:
              type: integer
              description: Number of escalations so far.
            detail:
              type: string
              description: The child whose failure caused the last one, and its exit reason.
            agoMs:
              type: number
          required:
            - count
            - detail
            - agoMs
        dataLoss:
          description: Present while the child refuses events because acknowledged data is missing (docs/disasters.md).
          type: string
        postponedMove:
          description: Present while running work keeps shards from moving to another process (docs/scaling.md).
          type: string
        killedBy:
          description: Who requested the kill, if the last exit was a deliberate kill.
          type: string
        lastState:
          description: The state the child was in when it failed. Present until the child is running again.
          type: string
        startsInMs:
          description: Time until the child is restarted.
          type: number
        hasKeys:
          description: Whether the child is a group of keyed actors, which `actor.keys` lists.
          type: boolean
        storageId:
          description: "For keyed actors that have started: an opaque ID that is equal in the processes that share them."
          type: string
        isSingleton:
          description: Whether the child is a singleton.
          type: boolean
        isPool:
          description: Whether the child is a job pool.
          type: boolean
        stalledMs:
          description: "For a pool whose jobs are waiting for a worker: the time since an attempt last started or ended."
          type: number
        supervision:
          description: "For a running supervisor: its strategy and restart budget."
          type: object
          properties:
            strategy:
              type: string
              enum:
                - one_for_one
                - one_for_all
                - rest_for_one
                - dynamic
            budget:
              description: The restart budget. Absent if the supervisor has no restart limit.
              type: object
              properties:
                intensity:
                  type: integer
                  description: Maximum number of restarts within the period.
                periodMs:
                  type: number
                remaining:
                  type: integer
                  description: Number of restarts left before the supervisor escalates.
              required:
                - intensity
                - periodMs
                - remaining
          required:
            - strategy
        detachedCrashes:
          description: "For the root: those of the last 20 crashes that are not shown as a last exit in the tree."
          type: array
          items:
            type: object
            properties:
              id:
                type: string
              actor:
                type: string
              supervisorId:
                type: string
              position:
                description: The child's index in its supervisor's definition. Absent for an added child.
                type: integer
              exit:
                $ref: "#/components/schemas/ExitReason"
              agoMs:
                type: number
            required:
              - id
              - actor
              - supervisorId
              - exit
              - agoMs
        usage:
          description: "For a process: its memory and CPU use, if they were requested."
          type: object
          properties:
            memoryBytes:
              type: number
              description: Resident set size.
            cpuMs:
              type: number
              description: CPU time since the process started.
            cpuPercent:
              description: CPU use since an earlier request, where 100 is one core. Absent if there was no recent request.
              type: number
          required:
            - memoryBytes
            - cpuMs
        children:
          type: array
          items:
            $ref: "#/components/schemas/TreeNode"
      required:
        - id
        - actor
        - state
        - status
        - restarts
        - incarnation
        - mailbox
        - uptimeMs
        - isolation
        - pid
        - children
    ExitReason:
      type: object
      properties:
        type:
          type: string
          enum:
            - normal
            - shutdown
            - killed
            - error
            - timeout
            - hung
            - outOfMemory
        detail:
          description: The signal, the error code and message, the operation that timed out, or the code that blocked the event
            loop.
          type: string
        stack:
          description: The error's name and message, the application's stack frames and the error's causes.
          type: string
      required:
        - type
    LiveEnvelope:
      type: object
      properties:
        v:
          type: integer
        type:
          type: string
          description: "`@xstate.actor`: the actor's current state. `@xstate.event`: an event that it is handling.
            `@xstate.snapshot`: the resulting state."
        actor:
          type: string
          description: The actor ID, such as `validator-1/election`.
        key:
          description: The key of a keyed actor.
          type: string
        atMs:
          type: number
          description: Unix ms.
        event:
          type: object
          properties:
            type:
              type: string
            cut:
              description: Whether data was omitted because of size or rate limits. If so, the context follows in an `@xstate.actor`
                message.
              type: boolean
              const: true
          required:
            - type
          additionalProperties: {}
        source:
          description: "For `@xstate.event`, the sender: an actor on this node (`epoch`) or on another node (`validator-1/beacon`)."
          type: string
        snapshot:
          type: object
          properties:
            value:
              description: State value of the statechart.
            tags:
              type: array
              items:
                type: string
            status:
              description: "`active`, `done`, `error` or `stopped`."
              type: string
            context:
              description: The context as plain data. '…' replaces omitted parts.
            types:
              description: The original type of each converted value, by path.
              type: object
              propertyNames:
                type: string
              additionalProperties:
                type: string
            stack:
              description: The error's name and message, the application's stack frames and the error's causes.
              type: string
            cut:
              description: Whether data was omitted because of size or rate limits. If so, the context follows in an `@xstate.actor`
                message.
              type: boolean
              const: true
          required:
            - value
          additionalProperties: {}
        taken:
          description: The transitions taken for this event, including `always` transitions and those for raised events.
          type: array
          items:
            type: object
            properties:
              from:
                type: string
                description: Path of the state that defines the transition, such as `following.heartbeat`. The root is ''.
              to:
                type: array
                items:
                  type: string
                description: Paths of the target states. Empty for a targetless transition.
              event:
                type: string
                description: The event type or wildcard from the definition, '' for `always`, or XState's generated event name for a
                  delay or result.
              branch:
                description: Zero-based index among the state's transitions for this event.
                type: integer
            required:
              - from
              - to
              - event
      required:
        - type
        - actor
        - atMs
      additionalProperties: {}
    KeyedSendRequest:
      type: object
      properties:
        key:
          type: string
          minLength: 1
          maxLength: 128
          description: The actor key, such as an order number.
        event:
          type: object
          properties:
            type:
              type: string
          required:
            - type
          additionalProperties: {}
          description: An event whose type is listed in the `operable` field of the definition.
        id:
          type: string
          minLength: 1
          maxLength: 1000
          description: An idempotency key. A retry with the same id gets the first outcome, and is not handled again.
      required:
        - key
        - event
      additionalProperties: false
    KeyedCreateRequest:
      type: object
      properties:
        input:
          description: The input of the machine, which the `acceptsInput` option validates.
        key:
          type: string
          minLength: 1
          maxLength: 128
          description: The actor key, such as an order number.
      required:
        - key
      additionalProperties: false
    KeyedGetRequest:
      type: object
      properties:
        key:
          type: string
          minLength: 1
          maxLength: 128
          description: The actor key, such as an order number.
      required:
        - key
      additionalProperties: false
    KeyedOutcome:
      type: object
      properties:
        outcome:
          type: string
          enum:
            - handled
            - refused
            - failed
            - unknown
        view:
          type: object
          properties:
            status:
              type: string
              enum:
                - active
                - done
            value:
              description: "The XState state value: a state name, or an object for nested and parallel states."
            context:
              description: What the `project` option exposes. Without that option, it is an empty object.
            tags:
              type: array
              items:
                type: string
            output:
              description: The output of the machine, once its status is `done`.
            version:
              description: Increases with each stored state. It restarts if the actor is deleted.
              type: integer
          required:
            - status
            - value
            - context
            - tags
        reply:
          description: The value from `replies` in the definition, if the event was handled.
        error:
          description: The business error, if the event was refused with one, or `STATE_TOO_LARGE` if it failed for that reason.
          type: object
          properties:
            code:
              type: string
            message:
              type: string
            status:
              type: integer
          required:
            - code
          additionalProperties: {}
        reason:
          description: Why the event failed.
          type: string
      required:
        - outcome
    KeyedState:
      type: object
      properties:
        key:
          type: string
          minLength: 1
          maxLength: 128
          description: The actor key, such as an order number.
        view:
          anyOf:
            - type: object
              properties:
                status:
                  type: string
                  enum:
                    - active
                    - done
                value:
                  description: "The XState state value: a state name, or an object for nested and parallel states."
                context:
                  description: What the `project` option exposes. Without that option, it is an empty object.
                tags:
                  type: array
                  items:
                    type: string
                output:
                  description: The output of the machine, once its status is `done`.
                version:
                  description: Increases with each stored state. It restarts if the actor is deleted.
                  type: integer
              required:
                - status
                - value
                - context
                - tags
            - type: "null"
          description: The stored state, or null if the key has none.
      required:
        - key
        - view
    EpochGetRequest:
      type: object
      properties: {}
    EpochGetReply:
      type: object
      properties:
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        epochStartMs:
          type: number
          description: Start of this epoch in cluster time, as Unix ms.
        epochDurationMs:
          type: integer
        synchronized:
          type: boolean
        toleratedEpochs:
          type: array
          items:
            type: integer
            minimum: 0
            maximum: 4294967295
          description: Empty before the first synchronisation.
        clusterHead:
          anyOf:
            - type: string
              pattern: ^[a-z0-9-]{1,32}$
            - type: "null"
        term:
          type: integer
          minimum: 0
          maximum: 4294967295
          description: Highest election term seen.
        configVersion:
          anyOf:
            - type: integer
              minimum: 0
              maximum: 4294967295
            - type: "null"
        offsetMs:
          type: number
          description: The cluster clock minus the local clock.
        lastBeaconMs:
          description: Time of the last accepted beacon in cluster time, as Unix ms. Null if the node has not accepted one since
            it started.
          type:
            - number
            - "null"
        clocks:
          type: object
          properties:
            systemMs:
              type: number
              description: The node's system clock, as Unix ms.
            earliestMs:
              type: number
              description: The cluster time as Unix ms, or before the first synchronisation, the earliest that it can be.
          required:
            - systemMs
            - earliestMs
          description: The evidence from which a new leader chooses the cluster time.
      required:
        - epoch
        - epochStartMs
        - epochDurationMs
        - synchronized
        - toleratedEpochs
        - clusterHead
        - term
        - configVersion
        - offsetMs
        - lastBeaconMs
        - clocks
    EpochValidRequest:
      type: object
      properties:
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
      required:
        - epoch
    EpochValidReply:
      type: object
      properties:
        valid:
          type: boolean
      required:
        - valid
    ConfigGetRequest:
      type: object
      properties: {}
    ConfigGetReply:
      type: object
      properties:
        version:
          type: integer
          minimum: 0
          maximum: 4294967295
        configId:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        pilotPlan:
          type: object
          properties:
            frameDurationMs:
              type: integer
            slotsPerFrame:
              type: integer
            pilotSlots:
              type: array
              items:
                type: integer
            trainingPattern:
              type: string
              description: Bytes, lower-case hex
          required:
            - frameDurationMs
            - slotsPerFrame
            - pilotSlots
            - trainingPattern
        measurementWindowMs:
          type: integer
        sampleCount:
          type: integer
        subcarrierSeed:
          type: string
          pattern: ^[0-9a-f]{16}$
          description: 8 bytes, lower-case hex
        subcarrierCount:
          type: integer
        quantizationAlpha:
          type: number
        digest:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 32 bytes, lower-case hex
      required:
        - version
        - configId
        - pilotPlan
        - measurementWindowMs
        - sampleCount
        - subcarrierSeed
        - subcarrierCount
        - quantizationAlpha
        - digest
    ElectionGetRequest:
      type: object
      properties: {}
    ElectionGetReply:
      type: object
      properties:
        clusterHead:
          anyOf:
            - type: string
              pattern: ^[a-z0-9-]{1,32}$
            - type: "null"
        term:
          type: integer
          minimum: 0
          maximum: 4294967295
        state:
          type: string
        sinceMs:
          type: number
          description: How long the validator has been in this state.
        hadHead:
          type: boolean
          description: Whether this validator has seen a leader since it started.
        headSilentMs:
          description: Time since the last message from the leader, or null if there is no leader.
          type:
            - number
            - "null"
        fitness:
          type: string
          enum:
            - none
            - time
            - full
          description: "How much of a leader's job the validator can do: `time` if it can send beacons but cannot serve keys."
        uptimeMs:
          type: number
          description: The time since the validator's process started.
      required:
        - clusterHead
        - term
        - state
        - sinceMs
        - hadHead
        - headSilentMs
        - fitness
        - uptimeMs
    MembershipGetRequest:
      type: object
      properties:
        range:
          description: Requests only these characters of the envelope's JSON text.
          type: object
          properties:
            offset:
              type: integer
              minimum: 0
            length:
              type: integer
              minimum: 1
          required:
            - offset
            - length
        hash:
          description: Requests this membership instead, if the node has retained it after a rebuild.
          type: string
          pattern: ^[0-9a-f]{64}$
    MembershipGetReply:
      type: object
      properties:
        envelope:
          description: Null if the reply has a `piece`.
        piece:
          description: The requested range. Pieces belong together if their `hash` and `totalLength` are equal.
          type: object
          properties:
            node:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The node that replied.
            hash:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: SHA-256 of the signed payload.
            totalLength:
              type: integer
              minimum: 1
              maximum: 1048576
            text:
              type: string
          required:
            - node
            - hash
            - totalLength
            - text
      required:
        - envelope
    MembershipStatusRequest:
      type: object
      properties:
        brief:
          description: Lists only validators in `absent`.
          type: boolean
    MembershipStatusReply:
      type: object
      properties:
        state:
          type: string
          enum:
            - unconfigured
            - degraded
            - healthy
          description: "`unconfigured` means that this node is not a member. `healthy` means that it can reach more than half of
            the members, including itself."
        reason:
          description: Why the state is not `healthy`, or null if it is.
          type:
            - string
            - "null"
        online:
          type: integer
          description: Number of reachable members, including this node.
        members:
          type: integer
        absent:
          type: array
          items:
            type: string
            pattern: ^[a-z0-9-]{1,32}$
          description: Up to 100 members that are unreachable.
        snapshot:
          anyOf:
            - type: object
              properties:
                seq:
                  type: integer
                  description: Sequence number of the snapshot.
                issuedAt:
                  type: string
                  maxLength: 40
                  description: Issue time in RFC 3339 format, in UTC with up to nine fractional digits.
                generation:
                  type: integer
                  description: The administrator's generation. A newer generation supersedes all snapshots from older generations.
                revoked:
                  type: integer
                  description: Number of revoked keys.
                hash:
                  type: string
                  pattern: ^[0-9a-f]{64}$
                  description: SHA-256 of the signed payload.
                expiresAt:
                  type:
                    - string
                    - "null"
                adminUntil:
                  type: string
                  description: When the administrator's proof expires. The snapshot is rejected after that.
              required:
                - seq
                - issuedAt
                - generation
                - revoked
                - hash
                - expiresAt
                - adminUntil
            - type: "null"
          description: Null until the node has a valid snapshot.
      required:
        - state
        - reason
        - online
        - members
        - absent
        - snapshot
    MembershipPushRequest:
      type: object
      properties:
        envelope:
          description: The envelope, in the format that `membership.get` returns.
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - envelope
    MembershipPushReply:
      type: object
      properties:
        taken:
          type: boolean
          description: False if the node already had this snapshot.
        seq:
          type: integer
        knows:
          type: array
          items:
            type: string
            maxLength: 32
          description: The optional membership fields that this node supports.
      required:
        - taken
        - seq
        - knows
    MembershipOfferRequest:
      type: object
      properties:
        seq:
          type: integer
          description: Sequence number of the snapshot.
        issuedAt:
          type: string
          maxLength: 40
          description: Issue time in RFC 3339 format, in UTC with up to nine fractional digits.
        generation:
          type: integer
          description: The administrator's generation. A newer generation supersedes all snapshots from older generations.
        revoked:
          type: integer
          description: Number of revoked keys.
        hash:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: SHA-256 of the signed payload.
      required:
        - seq
        - issuedAt
        - generation
        - revoked
        - hash
    MembershipOfferReply:
      type: object
      properties:
        wanted:
          type: boolean
      required:
        - wanted
    PresencePingRequest:
      type: object
      properties:
        back:
          description: Asks the receiver to ping the caller before replying, to test whether the caller is reachable.
          type: boolean
        machines:
          description: The machines that currently share this node name, if there are several. Only one of them stays active.
          maxItems: 8
          type: array
          items:
            type: object
            properties:
              start:
                type: string
                pattern: ^[0-9a-f]{16}$
                description: A random ID that is unique to this run of the node process.
              place:
                type: string
                maxLength: 120
                description: The machine's host name and address.
              upMs:
                type: number
                description: How long the machine has been connected.
              isMeant:
                type: boolean
                description: Whether the machine's keys and server address match the membership.
              isStopped:
                type: boolean
                description: Whether the machine is inactive because another machine is using its node name.
            required:
              - start
              - place
              - upMs
              - isMeant
              - isStopped
    PresencePingReply:
      type: object
      properties:
        lateMs:
          type: integer
          description: The maximum event-loop lag since the last report.
        heard:
          description: Whether the caller replied to the `back` ping. Absent if that could not be determined.
          type: boolean
        machine:
          description: Describes the machine, to detect a duplicate node name.
          type: object
          properties:
            start:
              type: string
              pattern: ^[0-9a-f]{16}$
              description: A random ID that is unique to this run of the node process.
            place:
              type: string
              maxLength: 120
              description: The machine's host name and address.
            upMs:
              type: number
              description: How long the machine has been connected.
            isMeant:
              type: boolean
              description: Whether the machine's keys and server address match the membership.
            isStopped:
              type: boolean
              description: Whether the machine is inactive because another machine is using its node name.
          required:
            - start
            - place
            - upMs
            - isMeant
            - isStopped
        condition:
          description: Sent only by devices.
          type: object
          properties:
            followsLeader:
              type: boolean
              description: Whether the device is synchronised, and its epoch matches the cluster time.
            isHealthy:
              type: boolean
              description: Whether it follows the leader and has no problem or warning to report.
            components:
              maxItems: 8
              type: array
              items:
                type: string
                maxLength: 32
              description: The health checks of its optional components.
            offsetMs:
              type: integer
              description: Its cluster clock minus its system clock.
            roundTripMs:
              type: integer
              description: The round-trip time of its clock calibrations, or 0 if it has none.
            version:
              description: Its version of Isochron.
              type: string
              maxLength: 64
          required:
            - followsLeader
            - isHealthy
            - components
            - offsetMs
            - roundTripMs
      required:
        - lateMs
    PresenceStatusRequest:
      type: object
      properties:
        brief:
          description: Lets a validator leave out the healthy devices that have a fast link and a correct clock.
          type: boolean
    PresenceStatusReply:
      type: object
      properties:
        atMs:
          type: number
          description: When this report was created, in Unix ms on this node's clock.
        members:
          type: array
          items:
            type: object
            properties:
              name:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
              state:
                type: string
                enum:
                  - here
                  - busy
                  - hung
                  - gone
                  - unknown
                description: "`here`: responsive. `busy`: responsive, but its event loop is lagging. `hung`: connected but not replying.
                  `gone`: disconnected. `unknown`: not determined yet, or this node is itself disconnected."
              sinceMs:
                type: number
                description: When the member entered this state, in Unix ms on this node's clock.
              heardMs:
                description: When this node last received a message from the member, in Unix ms, or null if never.
                type:
                  - number
                  - "null"
              roundTripMs:
                description: The recent round-trip time to the member, if it was measured.
                type: integer
              condition:
                description: A device's own report, unless it may be outdated.
                type: object
                properties:
                  followsLeader:
                    type: boolean
                    description: Whether the device is synchronised, and its epoch matches the cluster time.
                  isHealthy:
                    type: boolean
                    description: Whether it follows the leader and has no problem or warning to report.
                  components:
                    maxItems: 8
                    type: array
                    items:
                      type: string
                      maxLength: 32
                    description: The health checks of its optional components.
                  offsetMs:
                    type: integer
                    description: Its cluster clock minus its system clock.
                  roundTripMs:
                    type: integer
                    description: The round-trip time of its clock calibrations, or 0 if it has none.
                  version:
                    description: Its version of Isochron.
                    type: string
                    maxLength: 64
                required:
                  - followsLeader
                  - isHealthy
                  - components
                  - offsetMs
                  - roundTripMs
            required:
              - name
              - state
              - sinceMs
              - heardMs
          description: All other members that run a node, sorted by name.
        omitted:
          description: Describes the devices that a `brief` reply leaves out.
          type: object
          properties:
            membership:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: The hash of the membership that lists these devices.
            components:
              type: array
              items:
                type: string
              description: The health checks of their optional components.
            version:
              description: Their version of Isochron.
              type: string
          required:
            - membership
            - components
      required:
        - atMs
        - members
    SupervisorTreeRequest:
      type: object
      properties:
        usage:
          description: Whether to measure the memory and CPU use of each process.
          type: boolean
        background:
          description: Omits the health checks and the event loop lag, whose measurement would keep an idle node awake.
          type: boolean
        stackOf:
          description: The child whose last exit should include its `stack`.
          type: string
          minLength: 1
          maxLength: 400
    HealthGetRequest:
      type: object
      properties: {}
    SupervisorRestartRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
    SupervisorRestartReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    SupervisorStopRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
    SupervisorStopReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    SupervisorStartRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
    SupervisorStartReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    SupervisorKillRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
    SupervisorKillReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    SupervisorDeadLettersRequest:
      type: object
      properties:
        limit:
          description: "Maximum number of dead letters to return. Default: 100."
          type: integer
          minimum: 1
          maximum: 1000
        id:
          description: Returns only dead letters addressed to this child.
          type: string
          minLength: 1
          maxLength: 400
        unstored:
          description: Omits the dead letters that were stored. `actor.letters` lists those until they are resolved.
          type: boolean
    SupervisorDeadLettersReply:
      type: object
      properties:
        total:
          type: integer
          description: Number of dead letters since startup, including evicted ones.
        dropped:
          type: integer
          description: Number of evicted dead letters.
        letters:
          type: array
          items:
            type: object
            properties:
              atMs:
                type: number
                description: When the message became a dead letter, Unix ms.
              to:
                type: string
                description: The child that the message was sent to.
              key:
                description: The key of a keyed actor, or the job ID.
                type: string
              incarnation:
                type: integer
                description: The incarnation that should have handled the message, or that was handling it.
              event:
                description: The event as plain data, truncated if it is large.
              reason:
                type: string
                description: "Why the message was not handled: `crashed`, `stopped`, `overflow`, …"
              stack:
                description: The error's name and message, the application's stack frames and the error's causes.
                type: string
            required:
              - atMs
              - to
              - incarnation
              - event
              - reason
          description: The newest matching dead letters, oldest first.
      required:
        - total
        - dropped
        - letters
    SupervisorExplainRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
      required:
        - id
    SupervisorExplainReply:
      type: object
      properties:
        id:
          type: string
        restarts:
          type: array
          items:
            type: string
          description: The children that would be restarted, in order. The child itself is omitted if it would stay down.
        stops:
          type: array
          items:
            type: string
          description: The children that would be stopped and stay down.
        escalates:
          type: boolean
          description: Whether the supervisor would escalate the failure to its parent.
        remaining:
          type: integer
          description: Number of restarts left in the current period before the supervisor escalates.
        text:
          type: string
          description: A human-readable explanation.
      required:
        - id
        - restarts
        - stops
        - escalates
        - remaining
        - text
    LogReadRequest:
      type: object
      properties:
        from:
          type: integer
          minimum: 0
          description: 0 for the first request, then the `next` value from the previous reply.
      required:
        - from
    LogReadReply:
      type: object
      properties:
        lines:
          type: array
          items:
            type: string
        next:
          type: integer
          description: Number of the next line.
      required:
        - lines
        - next
    ActorSendRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        key:
          description: The key of a keyed actor (docs/keyed.md).
          type: string
          minLength: 1
          maxLength: 128
        event:
          type: object
          properties:
            type:
              type: string
              maxLength: 128
          required:
            - type
          additionalProperties: {}
        waitMs:
          description: "How long to wait for the report of an event in a mailbox or inbox. Default: 800."
          type: integer
          minimum: 0
          maximum: 5000
        requestId:
          description: A repeated ID delivers no second event.
          type: string
          minLength: 1
          maxLength: 200
        creates:
          description: "If false, a key without an actor is an error. Default: true."
          type: boolean
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - event
    ActorSendReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
        ignored:
          description: Set if the actor dropped the event without taking a transition.
          type: boolean
          const: true
        created:
          description: Set if the key had no actor before this event.
          type: boolean
          const: true
        report:
          description: What the event did. Absent if that is unknown, for example after a failover.
          type: object
          properties:
            effect:
              type: string
              enum:
                - transition
                - rejected
                - unhandled
                - deferred
                - rerun
                - failed
                - queued
              description: "`transition`: one was taken. `rejected`: every guard rejected the event. `unhandled`: the state has no
                transition for it. `deferred`: it waits for a later state. `rerun`: a failed task was started again.
                `failed`: it became a dead letter. `queued`: it has not been handled yet."
            from:
              description: The state value before the event.
            to:
              description: The state value after the event.
            reason:
              description: The reason for the dead letter, or `interrupted` for `actor.interrupt`.
              type: string
            error:
              description: The error that the actor threw.
              type: string
          required:
            - effect
      required:
        - done
    ActorInterruptRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        key:
          description: The key of a keyed actor (docs/keyed.md).
          type: string
          minLength: 1
          maxLength: 128
        task:
          type: string
          minLength: 1
          maxLength: 1000
          description: The task's `name` or `id` in the actor's pending work.
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - task
    ActorInterruptReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
        report:
          description: What the event did. Absent if that is unknown, for example after a failover.
          type: object
          properties:
            effect:
              type: string
              enum:
                - transition
                - rejected
                - unhandled
                - deferred
                - rerun
                - failed
                - queued
              description: "`transition`: one was taken. `rejected`: every guard rejected the event. `unhandled`: the state has no
                transition for it. `deferred`: it waits for a later state. `rerun`: a failed task was started again.
                `failed`: it became a dead letter. `queued`: it has not been handled yet."
            from:
              description: The state value before the event.
            to:
              description: The state value after the event.
            reason:
              description: The reason for the dead letter, or `interrupted` for `actor.interrupt`.
              type: string
            error:
              description: The error that the actor threw.
              type: string
          required:
            - effect
        result:
          description: "For a durable actor: whether it handled the task's error, or else what became of the task."
          type: string
          enum:
            - handled
            - retried
            - abandoned
      required:
        - done
    ActorDeleteRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        key:
          type: string
          minLength: 1
          maxLength: 128
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - key
    ActorDeleteReply:
      type: object
      properties:
        deleted:
          type: boolean
          description: False if the key had no state.
        deadLetters:
          type: integer
          description: Number of dead letters that were deleted. A key without state can have some.
      required:
        - deleted
        - deadLetters
    ActorSnapshotRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        key:
          description: The key of a keyed actor (docs/keyed.md).
          type: string
          minLength: 1
          maxLength: 128
        wakes:
          description: For a keyed actor, `true` activates it, unless the caller is a viewer. Otherwise its stored state is read.
            If there is none, `false` fails with `NO_STATE`, and the default returns the state in which the actor would
            start.
          type: boolean
      required:
        - id
    ActorSnapshotReply:
      type: object
      properties:
        id:
          type: string
        actor:
          type: string
        value:
          description: State value of the statechart.
        tags:
          type: array
          items:
            type: string
        context: {}
        operable:
          type: array
          items:
            type: string
          description: Events that `actor.send` accepts in any state.
        status:
          description: Present only for the stored state of a keyed actor. `done` means that the actor has reached a final state.
          type: string
          enum:
            - active
            - done
        pending:
          description: The pending work of a durable actor or job.
          type: object
          properties:
            work:
              type: array
              items:
                type: object
                properties:
                  kind:
                    type: string
                    description: "`timer`, `schedule`, `task`, `activity`, `machine` or `job`."
                  name:
                    type: string
                    description: The event type of a timer or schedule, the name of a child's logic, or a job's ID.
                  id:
                    description: The path of the child, or of the child machine that receives a timer.
                    type: string
                  state:
                    type: string
                    description: "`waiting`, `delayed`, `running`, `retrying`, `done`, `failed` or `cancelled`. A job is `working` if its
                      process does not say whether it is waiting or running."
                  dueMs:
                    description: When the next run or attempt is due, in Unix ms.
                    type: number
                  startedMs:
                    description: When a running job's attempt started, in Unix ms.
                    type: number
                  failedAttempts:
                    type: integer
                  lastError:
                    type: string
                  pattern:
                    description: A schedule's cron pattern or date.
                    type: string
                  timeZone:
                    type: string
                  lastRunMs:
                    description: When a schedule last sent its event, in Unix ms.
                    type: number
                  value:
                    description: State value of a child machine.
                required:
                  - kind
                  - name
                  - state
              description: All pending work. `timers` and `children` repeat a part of it.
            timers:
              type: array
              items:
                type: object
                properties:
                  event:
                    type: string
                    description: The type of the delayed event.
                  child:
                    type: string
                    description: The child that receives the event, or '' for the root machine.
                  dueMs:
                    type: number
                    description: Unix ms.
                required:
                  - event
                  - child
                  - dueMs
            children:
              type: array
              items:
                type: object
                properties:
                  id:
                    type: string
                    description: The ids that lead from the root machine to the child, joined with slashes.
                  source:
                    type: string
                    description: The name of its logic.
                  status:
                    type: string
                    description: "`running`, `retrying` or `failed`."
                  value:
                    description: State value of a child machine.
                  retry:
                    description: The failures so far, and the time of the next attempt in Unix ms.
                    type: object
                    properties:
                      failures:
                        type: integer
                      atMs:
                        type: number
                    required:
                      - failures
                      - atMs
                required:
                  - id
                  - source
                  - status
            omitted:
              type: integer
              description: Number of timers, schedules and children beyond the first 100 of each.
          required:
            - work
            - timers
            - children
            - omitted
        unreadable:
          description: Why the responding process cannot resume this keyed actor.
          type: string
      required:
        - id
        - actor
        - value
        - tags
        - context
        - operable
    ActorKeysRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        after:
          description: The `next` of the previous page, or the key of the actor after which the page starts.
          type: string
          maxLength: 528
        order:
          description: "Sorts by the time of the last change. Default: sorted by key."
          type: string
          enum:
            - oldest
            - newest
        limit:
          description: "Default: 1000."
          type: integer
          minimum: 1
          maximum: 5000
        state:
          description: Returns only actors in this state or in one of its substates, such as `paying.card`. For a pool, it can
            also be `waiting`, `delayed`, `running` or `retrying`.
          type: string
          maxLength: 400
        status:
          description: Returns only actors with this status.
          type: string
          enum:
            - active
            - done
            - unreadable
        abandoned:
          description: Returns only actors that have, or do not have, an abandoned task, timer or schedule.
          type: boolean
        where:
          description: For each field of `durable.index`, a value or [operators](keyed.md#query-actors), such as `gt`.
          type: object
          propertyNames:
            type: string
          additionalProperties: {}
        search:
          description: Returns only keys that contain this text, ignoring case.
          type: string
          maxLength: 128
        lane:
          type: string
          minLength: 1
          maxLength: 128
          description: The exact name of a pool's lane (docs/lanes.md).
        work:
          description: "With `details`: whether to include the pending work of the first 200 actors, or of all listed jobs."
          type: boolean
        details:
          description: Whether to include `actors`, `states`, `statuses` and `abandoned`.
          type: boolean
        waitMs:
          description: If the stored actors are still being read after this time, the reply only reports `scanning`.
          type: integer
          minimum: 0
          maximum: 60000
      required:
        - id
    ActorKeysReply:
      type: object
      properties:
        total:
          type: integer
          description: Number of matching actors across all pages.
        keys:
          type: array
          items:
            type: string
        lane:
          description: The `lane` of the request, which release 0.10 ignores.
          type: string
          minLength: 1
          maxLength: 128
        hasOperators:
          description: Confirms a `where`. Release 0.10 has no operators, and omits it.
          type: boolean
        next:
          description: An opaque cursor for `after`. It is missing on the last page.
          type: string
        scanning:
          description: Set only with `waitMs`, if the reply has no result yet. Repeat the request.
          type: object
          properties:
            read:
              type: integer
              description: Number of records read so far.
          required:
            - read
        actors:
          description: The listed actors with their states.
          type: array
          items:
            type: object
            properties:
              key:
                type: string
              lane:
                description: "For a job in a lane: the name of the lane."
                type: string
                minLength: 1
                maxLength: 128
              id:
                description: "For a job in a lane: its ID within the lane."
                type: string
              value:
                description: State value of the statechart.
              status:
                type: string
                enum:
                  - active
                  - done
                  - unreadable
              abandoned:
                description: Set if the actor has an abandoned task, timer or schedule.
                type: boolean
                const: true
              work:
                description: The first three items of its pending work, if requested.
                type: array
                items:
                  type: object
                  properties:
                    kind:
                      type: string
                      description: "`timer`, `schedule`, `task`, `activity`, `machine` or `job`."
                    name:
                      type: string
                      description: The event type of a timer or schedule, the name of a child's logic, or a job's ID.
                    id:
                      description: The path of the child, or of the child machine that receives a timer.
                      type: string
                    state:
                      type: string
                      description: "`waiting`, `delayed`, `running`, `retrying`, `done`, `failed` or `cancelled`. A job is `working` if its
                        process does not say whether it is waiting or running."
                    dueMs:
                      description: When the next run or attempt is due, in Unix ms.
                      type: number
                    startedMs:
                      description: When a running job's attempt started, in Unix ms.
                      type: number
                    failedAttempts:
                      type: integer
                    lastError:
                      type: string
                    pattern:
                      description: A schedule's cron pattern or date.
                      type: string
                    timeZone:
                      type: string
                    lastRunMs:
                      description: When a schedule last sent its event, in Unix ms.
                      type: number
                    value:
                      description: State value of a child machine.
                  required:
                    - kind
                    - name
                    - state
              fields:
                type: object
                propertyNames:
                  type: string
                additionalProperties: {}
                description: The fields listed in `durable.index`.
              atMs:
                description: When the actor last handled an external event, in Unix ms.
                type: number
            required:
              - key
              - value
              - fields
        states:
          description: Number of actors in each state, ignoring filters.
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: integer
        statuses:
          description: Number of actors with each status, ignoring filters.
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: integer
        jobStates:
          description: "For a pool, with `work`: the number of jobs in each state, ignoring filters."
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: integer
        abandoned:
          description: Number of actors with abandoned work, ignoring filters.
          type: integer
      required:
        - total
        - keys
    ActorHistoryRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        key:
          description: The key of a keyed actor (docs/keyed.md).
          type: string
          minLength: 1
          maxLength: 128
        before:
          description: Returns only steps before this step number.
          type: integer
        limit:
          description: "Maximum number of steps, counting back from the newest. Default: 200, or as many as fit."
          type: integer
          minimum: 1
          maximum: 2000
      required:
        - id
    ActorHistoryReply:
      type: object
      properties:
        isKept:
          type: boolean
          description: False if no history is recorded for this actor.
        steps:
          type: array
          items:
            type: object
            properties:
              type:
                type: string
                enum:
                  - "@xstate.actor"
                  - "@xstate.snapshot"
                description: "`@xstate.actor` marks the initial state."
              number:
                type: integer
                description: The step's sequence number for this actor.
              atMs:
                type: number
                description: Unix ms.
              event:
                type: object
                properties:
                  type:
                    type: string
                  cut:
                    description: Whether data was omitted because of size or rate limits. If so, the context follows in an `@xstate.actor`
                      message.
                    type: boolean
                    const: true
                required:
                  - type
                additionalProperties: {}
              taken:
                type: array
                items:
                  type: object
                  properties:
                    from:
                      type: string
                      description: Path of the state that defines the transition, such as `following.heartbeat`. The root is ''.
                    to:
                      type: array
                      items:
                        type: string
                      description: Paths of the target states. Empty for a targetless transition.
                    event:
                      type: string
                      description: The event type or wildcard from the definition, '' for `always`, or XState's generated event name for a
                        delay or result.
                    branch:
                      description: Zero-based index among the state's transitions for this event.
                      type: integer
                  required:
                    - from
                    - to
                    - event
                description: The transitions taken. The list is empty in steps from the flight recorder.
              snapshot:
                type: object
                properties:
                  value:
                    description: State value of the statechart.
                  tags:
                    type: array
                    items:
                      type: string
                  status:
                    description: "`active`, `done`, `error` or `stopped`."
                    type: string
                  context:
                    description: The context as plain data. '…' replaces omitted parts.
                  types:
                    description: The original type of each converted value, by path.
                    type: object
                    propertyNames:
                      type: string
                    additionalProperties:
                      type: string
                  stack:
                    description: The error's name and message, the application's stack frames and the error's causes.
                    type: string
                  cut:
                    description: Whether data was omitted because of size or rate limits. If so, the context follows in an `@xstate.actor`
                      message.
                    type: boolean
                    const: true
                  error:
                    description: Why the event failed. In that case, the state is unchanged.
                    type: string
                required:
                  - value
                additionalProperties: {}
            required:
              - type
              - number
              - atMs
              - taken
              - snapshot
          description: The steps, oldest first.
      required:
        - isKept
        - steps
    ActorLettersRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        key:
          description: The key of a keyed actor (docs/keyed.md).
          type: string
          minLength: 1
          maxLength: 128
        lane:
          type: string
          minLength: 1
          maxLength: 128
          description: The exact name of a pool's lane (docs/lanes.md).
        after:
          description: Returns only dead letters with a higher number.
          type: integer
          minimum: 0
        limit:
          description: "Default: 100."
          type: integer
          minimum: 1
          maximum: 1000
      required:
        - id
    ActorLettersReply:
      type: object
      properties:
        total:
          type: integer
          description: Number of dead letters for this key or lane, or for all actors of the definition.
        lane:
          description: The `lane` of the request, which release 0.10 ignores.
          type: string
          minLength: 1
          maxLength: 128
        letters:
          type: array
          items:
            type: object
            properties:
              number:
                type: integer
                description: A sequence number that identifies the dead letter within its actor definition.
              atMs:
                type: number
                description: Unix ms.
              key:
                type: string
                description: The key of the target actor, or the job ID.
              lane:
                description: "For a job in a lane: the name of the lane."
                type: string
                minLength: 1
                maxLength: 128
              id:
                description: "For a job in a lane: its ID within the lane."
                type: string
              event:
                description: The event as plain data. If `cut` is true, `'…'` replaces the truncated parts.
              cut:
                type: boolean
                const: true
              reason:
                type: string
                description: "`crashed`, `hung`, `deadly` (a poison message) or `invalid`; `failed` for a job."
              error:
                description: The error that the actor or job threw.
                type: string
              stack:
                description: The error's name and message, the application's stack frames and the error's causes.
                type: string
              isInternal:
                description: Whether the event came from the actor's own task or timer.
                type: boolean
            required:
              - number
              - atMs
              - key
              - event
              - reason
          description: The dead letters, oldest first. A lower limit leaves room for more of each event.
      required:
        - total
        - letters
    ActorResendRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        letter:
          type: integer
          description: The `number` of the dead letter.
        following:
          description: Further dead letters to resend, in this order.
          type: array
          items:
            type: integer
            description: The `number` of the dead letter.
        event:
          description: Fields to replace in the event. The event type cannot be changed.
          type: object
          propertyNames:
            type: string
          additionalProperties: {}
        waitMs:
          description: "How long to wait for a task or job that is started again. Default: 0."
          type: integer
          minimum: 0
          maximum: 10000
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - letter
    ActorResendReply:
      type: object
      properties:
        outcome:
          type: string
          enum:
            - handled
            - refused
            - failed
            - unknown
          description: "`handled`: the dead letter was processed and removed. `refused`: it cannot be resent now. `unknown`: there
            is no reply yet."
        reason:
          description: Why the event failed.
          type: string
        report:
          description: What the event did. Absent if that is unknown, for example after a failover.
          type: object
          properties:
            effect:
              type: string
              enum:
                - transition
                - rejected
                - unhandled
                - deferred
                - rerun
                - failed
                - queued
              description: "`transition`: one was taken. `rejected`: every guard rejected the event. `unhandled`: the state has no
                transition for it. `deferred`: it waits for a later state. `rerun`: a failed task was started again.
                `failed`: it became a dead letter. `queued`: it has not been handled yet."
            from:
              description: The state value before the event.
            to:
              description: The state value after the event.
            reason:
              description: The reason for the dead letter, or `interrupted` for `actor.interrupt`.
              type: string
            error:
              description: The error that the actor threw.
              type: string
          required:
            - effect
        rerun:
          description: "For a task or job that was started again: its result within `waitMs`."
          type: object
          properties:
            status:
              type: string
              enum:
                - finished
                - failed
                - running
            value:
              description: The actor's state value after the task or job has finished.
            letter:
              description: The number of the new dead letter.
              type: integer
            error:
              description: The new error.
              type: string
          required:
            - status
        ignoredFields:
          description: The edited fields that had no effect, such as `type` or those that `accepts` strips or derives.
          type: array
          items:
            type: string
        following:
          description: Results for a prefix of `following`. The rest was not resent.
          type: array
          items:
            type: object
            properties:
              outcome:
                type: string
                enum:
                  - handled
                  - refused
                  - failed
                  - unknown
                description: "`handled`: the dead letter was processed and removed. `refused`: it cannot be resent now. `unknown`: there
                  is no reply yet."
              reason:
                description: Why the event failed.
                type: string
              report:
                description: What the event did. Absent if that is unknown, for example after a failover.
                type: object
                properties:
                  effect:
                    type: string
                    enum:
                      - transition
                      - rejected
                      - unhandled
                      - deferred
                      - rerun
                      - failed
                      - queued
                    description: "`transition`: one was taken. `rejected`: every guard rejected the event. `unhandled`: the state has no
                      transition for it. `deferred`: it waits for a later state. `rerun`: a failed task was started
                      again. `failed`: it became a dead letter. `queued`: it has not been handled yet."
                  from:
                    description: The state value before the event.
                  to:
                    description: The state value after the event.
                  reason:
                    description: The reason for the dead letter, or `interrupted` for `actor.interrupt`.
                    type: string
                  error:
                    description: The error that the actor threw.
                    type: string
                required:
                  - effect
              rerun:
                description: "For a task or job that was started again: its result within `waitMs`."
                type: object
                properties:
                  status:
                    type: string
                    enum:
                      - finished
                      - failed
                      - running
                  value:
                    description: The actor's state value after the task or job has finished.
                  letter:
                    description: The number of the new dead letter.
                    type: integer
                  error:
                    description: The new error.
                    type: string
                required:
                  - status
              ignoredFields:
                description: The edited fields that had no effect, such as `type` or those that `accepts` strips or derives.
                type: array
                items:
                  type: string
            required:
              - outcome
      required:
        - outcome
    ActorDiscardRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        letter:
          type: integer
          description: The `number` of the dead letter.
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - letter
    ActorDiscardReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    LaneStatusRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        lane:
          type: string
          minLength: 1
          maxLength: 128
          description: The exact name of a pool's lane (docs/lanes.md).
      required:
        - id
        - lane
    LaneStatusReply:
      type: object
      properties:
        waiting:
          type: integer
          description: Number of jobs that are waiting for their turn. Delayed jobs are not counted.
        running:
          type: integer
        isPaused:
          type: boolean
        limits:
          type: object
          properties:
            concurrency:
              type: integer
            rateLimit:
              type: object
              properties:
                max:
                  type: number
                perMs:
                  type: number
              required:
                - max
                - perMs
          description: The effective limits, which are the lane's own or else the pool's.
      required:
        - waiting
        - running
        - isPaused
        - limits
    LanePauseRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        lane:
          type: string
          minLength: 1
          maxLength: 128
          description: The exact name of a pool's lane (docs/lanes.md).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - lane
    LanePauseReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    LaneResumeRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        lane:
          type: string
          minLength: 1
          maxLength: 128
          description: The exact name of a pool's lane (docs/lanes.md).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - id
        - lane
    LaneResumeReply:
      type: object
      properties:
        done:
          type: boolean
          const: true
      required:
        - done
    LaneCancelAllRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        lane:
          type: string
          minLength: 1
          maxLength: 128
          description: The exact name of a pool's lane (docs/lanes.md).
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
        after:
          description: The last `next`.
          type: string
          maxLength: 528
      required:
        - id
        - lane
    LaneCancelAllReply:
      type: object
      properties:
        cancelled:
          type: integer
          description: Counts only this request.
        next:
          type: string
      required:
        - cancelled
    ActorDefinitionRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
      required:
        - id
    ActorDefinitionReply:
      type: object
      properties:
        id:
          type: string
        actor:
          type: string
        definition: {}
        replay: {}
      required:
        - id
        - actor
        - definition
    ActorPreviewRequest:
      type: object
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 400
          description: A node (`validator-1`), or an actor on the receiving node (`validator-1/election`).
        event:
          type: object
          properties:
            type:
              type: string
              maxLength: 128
          required:
            - type
          additionalProperties: {}
      required:
        - id
        - event
    ActorPreviewReply:
      type: object
      properties:
        value:
          description: The resulting state value.
        tags:
          type: array
          items:
            type: string
        status:
          type: string
          enum:
            - active
            - done
            - error
            - stopped
          description: "`done` means that the actor would reach a final state."
        changed:
          type: boolean
          description: Whether any transition would be taken. If not, the actor ignores the event.
        taken:
          type: array
          items:
            type: object
            properties:
              from:
                type: string
                description: Path of the state that defines the transition, such as `following.heartbeat`. The root is ''.
              to:
                type: array
                items:
                  type: string
                description: Paths of the target states. Empty for a targetless transition.
              event:
                type: string
                description: The event type or wildcard from the definition, '' for `always`, or XState's generated event name for a
                  delay or result.
              branch:
                description: Zero-based index among the state's transitions for this event.
                type: integer
            required:
              - from
              - to
              - event
          description: The transitions that would be taken, including `always` transitions and those for raised events.
        actions:
          type: array
          items:
            type: object
            properties:
              type:
                type: string
              params: {}
            required:
              - type
          description: The actions that would run, in order.
        needsPayload:
          description: Set if the event has no payload, although the machine uses one.
          type: boolean
      required:
        - value
        - tags
        - status
        - changed
        - taken
        - actions
    LiveWatchRequest:
      type: object
      properties:
        actor:
          type: string
          minLength: 1
          maxLength: 400
          description: An actor on the receiving node, by name (`election`) or by ID (`validator-1/election`).
        key:
          description: The key of a keyed actor (docs/keyed.md).
          type: string
          minLength: 1
          maxLength: 128
        ttlMs:
          type: integer
          minimum: 100
          maximum: 10000
        joins:
          description: Requests that the stream resend the current state. New subscribers set this.
          type: boolean
      required:
        - actor
        - ttlMs
    LiveWatchReply:
      type: object
      properties:
        subject:
          type: string
        ttlMs:
          type: integer
      required:
        - subject
        - ttlMs
    HealthCountersRequest:
      type: object
      properties: {}
    HealthCountersReply:
      type: object
      properties:
        families:
          type: array
          items:
            anyOf:
              - type: object
                properties:
                  name:
                    type: string
                  help:
                    type: string
                  kind:
                    type: string
                    const: counter
                  isBare:
                    description: Set if the name is exported without the prefix `isochron_`.
                    type: boolean
                    const: true
                  series:
                    type: array
                    items:
                      type: object
                      properties:
                        labels:
                          type: object
                          propertyNames:
                            type: string
                          additionalProperties:
                            type: string
                        value:
                          type: number
                      required:
                        - labels
                        - value
                required:
                  - name
                  - help
                  - kind
                  - series
              - type: object
                properties:
                  name:
                    type: string
                  help:
                    type: string
                  kind:
                    type: string
                    const: histogram
                  series:
                    type: array
                    items:
                      type: object
                      properties:
                        labels:
                          type: object
                          propertyNames:
                            type: string
                          additionalProperties:
                            type: string
                        buckets:
                          type: array
                          items:
                            type: object
                            properties:
                              le:
                                type: number
                              count:
                                type: number
                            required:
                              - le
                              - count
                        sum:
                          type: number
                        count:
                          type: number
                      required:
                        - labels
                        - buckets
                        - sum
                        - count
                required:
                  - name
                  - help
                  - kind
                  - series
      required:
        - families
    KeysDeriveRequest:
      type: object
      properties:
        deviceMac:
          type: string
          pattern: ^[0-9a-f]{12}$
          description: "The device's MAC address: 6 bytes, lower-case hex."
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        own:
          description: Set by validators to query only the receiver's local keys. By default, the receiver may query other
            validators.
          type: boolean
          const: true
        prefetch:
          description: Set by a device's node when it prepares keys in the background. Such a request does not count as use by an
            application, and never replaces keys that are in use.
          type: boolean
          const: true
        nonce:
          description: "Must be unique for each derivation. Default: the validator generates one. A member's keys always get a
            secret nonce, and this one only detects replays."
          type: string
          pattern: ^[0-9a-f]{32}$
        features:
          description: "The channel bits that both ends agreed on. Default: the bits from the validator's channel source."
          type: object
          properties:
            count:
              type: integer
              minimum: 1
              maximum: 8192
            bits:
              type: string
              maxLength: 1368
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          required:
            - count
            - bits
        featureVector:
          description: "An alternative to `features`: one raw value per subcarrier, which the validator quantises."
          maxItems: 65536
          type: array
          items:
            type: number
        channel:
          description: Requests only keys that do not depend on a measured channel. Used when the sender no longer has the channel
            bits.
          type: string
          const: test
        replyKey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: A new X25519 public key, for which the reply is sealed (docs/wire.md).
      required:
        - deviceMac
        - epoch
        - replyKey
    KeysDeriveReply:
      anyOf:
        - type: object
          properties:
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            deviceMac:
              type: string
              pattern: ^[0-9a-f]{12}$
              description: 6 bytes, lower-case hex
            validator:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The validator that derived the keys. Its MAC address is an input to the derivation.
            counter:
              type: integer
              minimum: 0
              maximum: 4294967295
              description: "Ci: the number of times keys were already derived for the device in this epoch."
            planDigest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: Digest of the feature configuration that was used in the derivation.
            pseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            digest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: A check value that matches on both ends if they derived the same keys.
            validFromMs:
              type: number
              description: Cluster time, Unix ms.
            validUntilMs:
              type: number
              description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
            channel:
              type: string
              enum:
                - sampler
                - test
                - request
              description: Source of the channel bits.
            measurement:
              description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                validator that derived them is unreachable. Absent if the request had no measurement.
              type: string
              enum:
                - used
                - ignored
                - unknown
            revocationVersion:
              type: integer
              description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
            deviceKey:
              description: The device's public X25519 key, if the sender knows it.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealerKey:
              description: The `kex_key` of the validator that sealed the reply.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealed:
              type: string
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
              description: K, Ks and the nonce, sealed for the request's `replyKey` (docs/wire.md).
          required:
            - epoch
            - deviceMac
            - validator
            - counter
            - planDigest
            - pseudonym
            - digest
            - validFromMs
            - validUntilMs
            - channel
            - revocationVersion
            - sealerKey
            - sealed
          description: The reply to a request with `replyKey`.
        - type: object
          properties:
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            deviceMac:
              type: string
              pattern: ^[0-9a-f]{12}$
              description: 6 bytes, lower-case hex
            validator:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The validator that derived the keys. Its MAC address is an input to the derivation.
            counter:
              type: integer
              minimum: 0
              maximum: 4294967295
              description: "Ci: the number of times keys were already derived for the device in this epoch."
            planDigest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: Digest of the feature configuration that was used in the derivation.
            pseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            digest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: A check value that matches on both ends if they derived the same keys.
            validFromMs:
              type: number
              description: Cluster time, Unix ms.
            validUntilMs:
              type: number
              description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
            channel:
              type: string
              enum:
                - sampler
                - test
                - request
              description: Source of the channel bits.
            measurement:
              description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                validator that derived them is unreachable. Absent if the request had no measurement.
              type: string
              enum:
                - used
                - ignored
                - unknown
            revocationVersion:
              type: integer
              description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
            deviceKey:
              description: The device's public X25519 key, if the sender knows it.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealed:
              type: string
              const: ""
          required:
            - epoch
            - deviceMac
            - validator
            - counter
            - planDigest
            - pseudonym
            - digest
            - validFromMs
            - validUntilMs
            - channel
            - revocationVersion
            - sealed
          description: The reply to an announcement.
    KeysGetRequest:
      type: object
      properties:
        deviceMac:
          type: string
          pattern: ^[0-9a-f]{12}$
          description: "The device's MAC address: 6 bytes, lower-case hex."
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        own:
          description: Set by validators to query only the receiver's local keys. By default, the receiver may query other
            validators.
          type: boolean
          const: true
        pseudonym:
          description: Selects the keys with this pseudonym, even if they have been replaced. Without it, `deviceMac` and `epoch`
            are required.
          type: string
          pattern: ^[0-9a-f]{24}$
        announce:
          description: Set by nodes that only want the receiver to fetch the keys. The reply then contains none.
          type: boolean
          const: true
        replyKey:
          description: A new X25519 public key, for which the reply is sealed (docs/wire.md). Required without `announce`.
          type: string
          pattern: ^[0-9a-f]{64}$
    KeysGetReply:
      anyOf:
        - type: object
          properties:
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            deviceMac:
              type: string
              pattern: ^[0-9a-f]{12}$
              description: 6 bytes, lower-case hex
            validator:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The validator that derived the keys. Its MAC address is an input to the derivation.
            counter:
              type: integer
              minimum: 0
              maximum: 4294967295
              description: "Ci: the number of times keys were already derived for the device in this epoch."
            planDigest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: Digest of the feature configuration that was used in the derivation.
            pseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            digest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: A check value that matches on both ends if they derived the same keys.
            validFromMs:
              type: number
              description: Cluster time, Unix ms.
            validUntilMs:
              type: number
              description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
            channel:
              type: string
              enum:
                - sampler
                - test
                - request
              description: Source of the channel bits.
            measurement:
              description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                validator that derived them is unreachable. Absent if the request had no measurement.
              type: string
              enum:
                - used
                - ignored
                - unknown
            revocationVersion:
              type: integer
              description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
            deviceKey:
              description: The device's public X25519 key, if the sender knows it.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealerKey:
              description: The `kex_key` of the validator that sealed the reply.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealed:
              type: string
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
              description: K, Ks and the nonce, sealed for the request's `replyKey` (docs/wire.md).
          required:
            - epoch
            - deviceMac
            - validator
            - counter
            - planDigest
            - pseudonym
            - digest
            - validFromMs
            - validUntilMs
            - channel
            - revocationVersion
            - sealerKey
            - sealed
          description: The reply to a request with `replyKey`.
        - type: object
          properties:
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            deviceMac:
              type: string
              pattern: ^[0-9a-f]{12}$
              description: 6 bytes, lower-case hex
            validator:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The validator that derived the keys. Its MAC address is an input to the derivation.
            counter:
              type: integer
              minimum: 0
              maximum: 4294967295
              description: "Ci: the number of times keys were already derived for the device in this epoch."
            planDigest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: Digest of the feature configuration that was used in the derivation.
            pseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            digest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: A check value that matches on both ends if they derived the same keys.
            validFromMs:
              type: number
              description: Cluster time, Unix ms.
            validUntilMs:
              type: number
              description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
            channel:
              type: string
              enum:
                - sampler
                - test
                - request
              description: Source of the channel bits.
            measurement:
              description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                validator that derived them is unreachable. Absent if the request had no measurement.
              type: string
              enum:
                - used
                - ignored
                - unknown
            revocationVersion:
              type: integer
              description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
            deviceKey:
              description: The device's public X25519 key, if the sender knows it.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealed:
              type: string
              const: ""
          required:
            - epoch
            - deviceMac
            - validator
            - counter
            - planDigest
            - pseudonym
            - digest
            - validFromMs
            - validUntilMs
            - channel
            - revocationVersion
            - sealed
          description: The reply to an announcement.
    KeysReplicateRequest:
      type: object
      properties:
        keys:
          minItems: 1
          maxItems: 256
          type: array
          items:
            type: object
            properties:
              epoch:
                type: integer
                minimum: 0
                maximum: 4294967295
              deviceMac:
                type: string
                pattern: ^[0-9a-f]{12}$
                description: 6 bytes, lower-case hex
              validator:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
                description: The validator that derived the keys. Its MAC address is an input to the derivation.
              counter:
                type: integer
                minimum: 0
                maximum: 4294967295
                description: "Ci: the number of times keys were already derived for the device in this epoch."
              planDigest:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: Digest of the feature configuration that was used in the derivation.
              pseudonym:
                type: string
                pattern: ^[0-9a-f]{24}$
                description: 12 bytes, lower-case hex
              digest:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: A check value that matches on both ends if they derived the same keys.
              channel:
                type: string
                enum:
                  - sampler
                  - test
                  - request
                description: Source of the channel bits.
              revocationVersion:
                type: integer
                description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
              deviceKey:
                description: The device's public X25519 key, if the sender knows it.
                type: string
                pattern: ^[0-9a-f]{64}$
            required:
              - epoch
              - deviceMac
              - validator
              - counter
              - planDigest
              - pseudonym
              - digest
              - channel
              - revocationVersion
        replyKey:
          description: The receiver's key for this epoch. Required with `sealed`.
          type: string
          pattern: ^[0-9a-f]{64}$
        sealed:
          description: The secrets of all entries, sealed together (docs/wire.md). Absent while the receiver's key is unknown.
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
      required:
        - keys
    KeysReplicateReply:
      type: object
      properties:
        accepted:
          type: integer
          description: The number of entries that no known revocation contradicts.
        replyKey:
          description: Present if the batch must be sealed for this key and sent again.
          type: string
          pattern: ^[0-9a-f]{64}$
      required:
        - accepted
    KeysEnrolRequest:
      type: object
      properties:
        devices:
          minItems: 1
          maxItems: 256
          type: array
          items:
            type: object
            properties:
              deviceMac:
                type: string
                pattern: ^[0-9a-f]{12}$
                description: 6 bytes, lower-case hex
              kexKey:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: The device's public X25519 key.
            required:
              - deviceMac
              - kexKey
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - devices
    KeysEnrolReply:
      type: object
      properties:
        enrolled:
          type: integer
        unknown:
          description: If the request removes devices, those that were not enrolled.
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{12}$
            description: 6 bytes, lower-case hex
      required:
        - enrolled
    KeysEnrolledRequest:
      type: object
      properties:
        sums:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: A 4-byte checksum for each partition of the caller's fleet. Empty if no device is enrolled.
        from:
          type: integer
          minimum: 0
          description: The first partition to compare.
      required:
        - sums
        - from
    KeysEnrolledReply:
      type: object
      properties:
        devices:
          type: array
          items:
            type: object
            properties:
              deviceMac:
                type: string
                pattern: ^[0-9a-f]{12}$
                description: 6 bytes, lower-case hex
              kexKey:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: 32 bytes, lower-case hex
              enrolledAtMs:
                type: integer
                minimum: 0
                description: Cluster time in Unix ms, or 0 if an older version enrolled the device.
            required:
              - deviceMac
              - kexKey
              - enrolledAtMs
        next:
          anyOf:
            - type: integer
            - type: "null"
          description: The partition to continue from, or null on the last page.
      required:
        - devices
        - next
    KeysAgreeRequest:
      type: object
      properties:
        deviceMac:
          type: string
          pattern: ^[0-9a-f]{12}$
          description: "The calling device's MAC address: 6 bytes, lower-case hex."
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        nonce:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: Unique to each agreement, and the same in both requests.
        planDigest:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: Digest of the current feature configuration.
        windows:
          minItems: 1
          maxItems: 8
          type: array
          items:
            type: object
            properties:
              epoch:
                type: integer
                minimum: 0
                maximum: 4294967295
              window:
                type: integer
                minimum: 0
                maximum: 4294967295
            required:
              - epoch
              - window
          description: Windows that the device has measured, in the order in which it prefers them.
        usable:
          type: string
          maxLength: 10924
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: One bit per channel position (ordered by device antenna, then by the eight validator antennas, then by
            subcarrier), set if the position was measured in every listed window.
        mac:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: HMAC-SHA256 with a key derived from the link secret.
        prefetch:
          description: Set by a device's node when it prepares keys in the background. Such a request does not count as use by an
            application, and never replaces keys that are in use.
          type: boolean
          const: true
      required:
        - deviceMac
        - epoch
        - nonce
        - planDigest
        - windows
        - usable
        - mac
    KeysAgreeReply:
      type: object
      properties:
        windows:
          minItems: 1
          maxItems: 4
          type: array
          items:
            type: object
            properties:
              epoch:
                type: integer
                minimum: 0
                maximum: 4294967295
              window:
                type: integer
                minimum: 0
                maximum: 4294967295
            required:
              - epoch
              - window
          description: Windows that both ends have measured.
        usable:
          type: string
          maxLength: 10924
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Channel positions that both ends have measured.
        mask:
          type: string
          maxLength: 10924
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: One flag per window and selected position, set if the validator extracted a key bit there.
        mac:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: HMAC-SHA256 with a key derived from the link secret.
      required:
        - windows
        - usable
        - mask
        - mac
    KeysConfirmRequest:
      type: object
      properties:
        deviceMac:
          type: string
          pattern: ^[0-9a-f]{12}$
          description: "The calling device's MAC address: 6 bytes, lower-case hex."
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        nonce:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: Unique to each agreement, and the same in both requests.
        planDigest:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: Digest of the current feature configuration.
        windows:
          minItems: 1
          maxItems: 4
          type: array
          items:
            type: object
            properties:
              epoch:
                type: integer
                minimum: 0
                maximum: 4294967295
              window:
                type: integer
                minimum: 0
                maximum: 4294967295
            required:
              - epoch
              - window
        usable:
          type: string
          maxLength: 10924
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
        mask:
          type: string
          maxLength: 10924
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: One flag per window and selected position, set if the device extracted a key bit there.
        helper:
          type: string
          maxLength: 10924
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: BCH code-offset sketch of the key bits that both ends retained.
        proof:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: HMAC of the key bits, which proves that the device has them without revealing them.
        mac:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: HMAC-SHA256 with a key derived from the link secret.
        prefetch:
          description: Set by a device's node when it prepares keys in the background. Such a request does not count as use by an
            application, and never replaces keys that are in use.
          type: boolean
          const: true
        replyKey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: A new X25519 public key, for which the reply is sealed (docs/wire.md).
      required:
        - deviceMac
        - epoch
        - nonce
        - planDigest
        - windows
        - usable
        - mask
        - helper
        - proof
        - mac
        - replyKey
    KeysConfirmReply:
      anyOf:
        - type: object
          properties:
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            deviceMac:
              type: string
              pattern: ^[0-9a-f]{12}$
              description: 6 bytes, lower-case hex
            validator:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The validator that derived the keys. Its MAC address is an input to the derivation.
            counter:
              type: integer
              minimum: 0
              maximum: 4294967295
              description: "Ci: the number of times keys were already derived for the device in this epoch."
            planDigest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: Digest of the feature configuration that was used in the derivation.
            pseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            digest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: A check value that matches on both ends if they derived the same keys.
            validFromMs:
              type: number
              description: Cluster time, Unix ms.
            validUntilMs:
              type: number
              description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
            channel:
              type: string
              enum:
                - sampler
                - test
                - request
              description: Source of the channel bits.
            measurement:
              description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                validator that derived them is unreachable. Absent if the request had no measurement.
              type: string
              enum:
                - used
                - ignored
                - unknown
            revocationVersion:
              type: integer
              description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
            deviceKey:
              description: The device's public X25519 key, if the sender knows it.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealerKey:
              description: The `kex_key` of the validator that sealed the reply.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealed:
              type: string
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
              description: K, Ks and the nonce, sealed for the request's `replyKey` (docs/wire.md).
          required:
            - epoch
            - deviceMac
            - validator
            - counter
            - planDigest
            - pseudonym
            - digest
            - validFromMs
            - validUntilMs
            - channel
            - revocationVersion
            - sealerKey
            - sealed
          description: The reply to a request with `replyKey`.
        - type: object
          properties:
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            deviceMac:
              type: string
              pattern: ^[0-9a-f]{12}$
              description: 6 bytes, lower-case hex
            validator:
              type: string
              pattern: ^[a-z0-9-]{1,32}$
              description: The validator that derived the keys. Its MAC address is an input to the derivation.
            counter:
              type: integer
              minimum: 0
              maximum: 4294967295
              description: "Ci: the number of times keys were already derived for the device in this epoch."
            planDigest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: Digest of the feature configuration that was used in the derivation.
            pseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            digest:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: A check value that matches on both ends if they derived the same keys.
            validFromMs:
              type: number
              description: Cluster time, Unix ms.
            validUntilMs:
              type: number
              description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
            channel:
              type: string
              enum:
                - sampler
                - test
                - request
              description: Source of the channel bits.
            measurement:
              description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                validator that derived them is unreachable. Absent if the request had no measurement.
              type: string
              enum:
                - used
                - ignored
                - unknown
            revocationVersion:
              type: integer
              description: Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.
            deviceKey:
              description: The device's public X25519 key, if the sender knows it.
              type: string
              pattern: ^[0-9a-f]{64}$
            sealed:
              type: string
              const: ""
          required:
            - epoch
            - deviceMac
            - validator
            - counter
            - planDigest
            - pseudonym
            - digest
            - validFromMs
            - validUntilMs
            - channel
            - revocationVersion
            - sealed
          description: The reply to an announcement.
    MatIssueRequest:
      type: object
      properties:
        devicePseudonym:
          type: string
          pattern: ^[0-9a-f]{24}$
          description: 12 bytes, lower-case hex
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        deviceMac:
          description: "MAC address that belongs to this pseudonym, used to find its keys. Default: the sender, if it is a device."
          type: string
          pattern: ^[0-9a-f]{12}$
        proof:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: HMAC-SHA256(K, "mat" | epoch u32 | pseudonym), which proves that the sender has the keys.
      required:
        - devicePseudonym
        - epoch
        - proof
    MatIssueReply:
      type: object
      properties:
        mat:
          type: object
          properties:
            matId:
              type: string
              pattern: ^[0-9a-f]{32}$
              description: 16 bytes, lower-case hex
            issuers:
              type: array
              items:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
              description: The validators that signed the token.
            devicePseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            ttlMs:
              type: integer
            region:
              type: string
            issuedAtMs:
              type: number
              description: Cluster time, Unix ms.
          required:
            - matId
            - issuers
            - devicePseudonym
            - epoch
            - ttlMs
            - region
            - issuedAtMs
        token:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The encoded token (docs/wire.md).
      required:
        - mat
        - token
    MatGrantRequest:
      type: object
      properties:
        devicePseudonym:
          type: string
          pattern: ^[0-9a-f]{24}$
          description: 12 bytes, lower-case hex
        epoch:
          description: "Default: the current epoch."
          type: integer
          minimum: 0
          maximum: 4294967295
        device:
          description: The device's name or MAC address, as an alternative to its pseudonym.
          type: string
          pattern: ^[a-z0-9-]{1,32}$
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    MatGrantReply:
      type: object
      properties:
        mat:
          type: object
          properties:
            matId:
              type: string
              pattern: ^[0-9a-f]{32}$
              description: 16 bytes, lower-case hex
            issuers:
              type: array
              items:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
              description: The validators that signed the token.
            devicePseudonym:
              type: string
              pattern: ^[0-9a-f]{24}$
              description: 12 bytes, lower-case hex
            epoch:
              type: integer
              minimum: 0
              maximum: 4294967295
            ttlMs:
              type: integer
            region:
              type: string
            issuedAtMs:
              type: number
              description: Cluster time, Unix ms.
          required:
            - matId
            - issuers
            - devicePseudonym
            - epoch
            - ttlMs
            - region
            - issuedAtMs
        token:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The encoded token (docs/wire.md).
      required:
        - mat
        - token
    MatVerifyRequest:
      type: object
      properties:
        token:
          type: string
          description: Base64
        forwarded:
          description: Set by a validator that lacks the previous group key.
          type: boolean
          const: true
      required:
        - token
    MatVerifyReply:
      type: object
      properties:
        valid:
          type: boolean
        reason:
          type: string
          enum:
            - ok
            - malformed
            - wrong_cluster
            - unknown_issuer
            - bad_signature
            - too_few_issuers
            - expired
            - epoch
            - region
            - revoked
            - stale_view
        revocationVersion:
          description: Grows with every revocation that the sender knows of. Only in replies to `forwarded` requests.
          type: integer
      required:
        - valid
        - reason
    MatStateRequest:
      type: object
      properties:
        since:
          description: The `cursor` of earlier replies. A validator that finds its own lists only the changes since then.
          maxItems: 16
          type: array
          items:
            type: object
            properties:
              run:
                type: string
                pattern: ^[0-9a-f]{16}$
                description: Identifies the validator's process, because versions start again in each one.
              version:
                type: integer
                minimum: 0
              validator:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
            required:
              - run
              - version
              - validator
        revocationsHash:
          description: The hash from an earlier reply. If it is unchanged, no revocations are listed.
          type: string
          pattern: ^[0-9a-f]{64}$
        after:
          description: Lists only the revocations whose ID sorts after this one.
          type: string
          pattern: ^[0-9a-f]{32}$
        nonce:
          description: A random value that asks for a signed reply, and proves that it is fresh.
          type: string
          pattern: ^[0-9a-f]{32}$
        confirmWithinMs:
          description: If `unconfirmedMs` would be higher, the validator first compares its revocations with the others.
          type: number
          minimum: 0
    MatStateReply:
      type: object
      properties:
        request:
          type: object
          properties:
            since:
              description: The `cursor` of earlier replies. A validator that finds its own lists only the changes since then.
              maxItems: 16
              type: array
              items:
                type: object
                properties:
                  run:
                    type: string
                    pattern: ^[0-9a-f]{16}$
                    description: Identifies the validator's process, because versions start again in each one.
                  version:
                    type: integer
                    minimum: 0
                  validator:
                    type: string
                    pattern: ^[a-z0-9-]{1,32}$
                required:
                  - run
                  - version
                  - validator
            revocationsHash:
              description: The hash from an earlier reply. If it is unchanged, no revocations are listed.
              type: string
              pattern: ^[0-9a-f]{64}$
            after:
              description: Lists only the revocations whose ID sorts after this one.
              type: string
              pattern: ^[0-9a-f]{32}$
            nonce:
              description: A random value that asks for a signed reply, and proves that it is fresh.
              type: string
              pattern: ^[0-9a-f]{32}$
            confirmWithinMs:
              description: If `unconfirmedMs` would be higher, the validator first compares its revocations with the others.
              type: number
              minimum: 0
          description: The request, which determines the revocations that are omitted.
        validator:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The validator that replied, from which any further pages must be requested.
        nowMs:
          type: number
          description: Cluster time, Unix ms.
        genesisMs:
          type: number
          description: The start of epoch 0, Unix ms.
        epochDurationMs:
          type: integer
          exclusiveMinimum: 0
        epochTolerance:
          type: integer
          minimum: 0
          maximum: 255
        ttlMs:
          type: integer
          exclusiveMinimum: 0
          description: The maximum lifetime of new tokens.
        region:
          type: string
        groupKeys:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{64}$
            description: 32 bytes, lower-case hex
          description: The current group key, followed by the recently replaced ones.
        threshold:
          type: integer
          description: The number of validators that must have signed a token.
        validatorMacs:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{12}$
            description: 6 bytes, lower-case hex
        stale:
          type: boolean
          description: Whether this validator may have missed a revocation.
        revocationsHash:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 32 bytes, lower-case hex
        revocations:
          maxItems: 5000
          type: array
          items:
            type: object
            properties:
              matId:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              epoch:
                type: integer
                minimum: 0
                maximum: 4294967295
            required:
              - matId
              - epoch
        more:
          type: boolean
          description: Whether more revocations follow.
        cursor:
          type: object
          properties:
            run:
              type: string
              pattern: ^[0-9a-f]{16}$
              description: Identifies the validator's process, because versions start again in each one.
            version:
              type: integer
              minimum: 0
          required:
            - run
            - version
          description: The state of the revocations that this reply completes.
        unconfirmedMs:
          anyOf:
            - type: number
              minimum: 0
            - type: "null"
          description: The time since this validator's revocations matched those of a majority, or null if they have not since it
            started.
        membership:
          description: The hash of this validator's membership.
          type: string
          pattern: ^[0-9a-f]{64}$
        revocationVersion:
          type: integer
          description: Grows with every revocation in that membership.
        signature:
          description: The validator's signature (docs/wire.md), if the request has a `nonce`.
          type: string
          pattern: ^[0-9a-f]{128}$
      required:
        - request
        - validator
        - nowMs
        - genesisMs
        - epochDurationMs
        - epochTolerance
        - ttlMs
        - region
        - groupKeys
        - threshold
        - validatorMacs
        - stale
        - revocationsHash
        - revocations
        - more
        - cursor
        - unconfirmedMs
        - revocationVersion
      additionalProperties: {}
    MatListRequest:
      type: object
      properties:
        after:
          description: Lists only tokens recorded after this cursor (the `last` value from an earlier reply).
          type: integer
          minimum: 0
        fresh:
          description: Queries the other validators first.
          type: boolean
        pseudonymsOf:
          description: The MAC address of a device whose pseudonyms the reply should list.
          type: string
          pattern: ^[0-9a-f]{12}$
    MatListReply:
      type: object
      properties:
        tokens:
          maxItems: 400
          type: array
          items:
            type: object
            properties:
              matId:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              issuers:
                type: array
                items:
                  type: string
                  pattern: ^[a-z0-9-]{1,32}$
                description: The validators that signed the token.
              devicePseudonym:
                type: string
                pattern: ^[0-9a-f]{24}$
                description: 12 bytes, lower-case hex
              epoch:
                type: integer
                minimum: 0
                maximum: 4294967295
              ttlMs:
                type: integer
              region:
                type: string
              issuedAtMs:
                type: number
                description: Cluster time, Unix ms.
              device:
                description: The device's name, or its MAC address if it is not a member. Absent if no validator knows the pseudonym.
                type: string
                pattern: ^[a-z0-9-]{1,32}$
              revoked:
                type: boolean
            required:
              - matId
              - issuers
              - devicePseudonym
              - epoch
              - ttlMs
              - region
              - issuedAtMs
              - revoked
        last:
          type: integer
          minimum: 0
        more:
          type: boolean
          description: Whether more tokens follow `last`.
        pseudonyms:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{24}$
            description: 12 bytes, lower-case hex
          description: The known pseudonyms of the device in `pseudonymsOf`.
        unreachable:
          description: With `fresh`, the validators whose tokens may be missing. Absent if all replied.
          type: array
          items:
            type: string
            pattern: ^[a-z0-9-]{1,32}$
      required:
        - tokens
        - last
        - more
        - pseudonyms
    MatRevokeRequest:
      type: object
      properties:
        matId:
          description: Revokes this token.
          type: string
          pattern: ^[0-9a-f]{32}$
        device:
          description: Revokes all tokens for this device, specified by name or by MAC address in hex.
          type: string
          pattern: ^[a-z0-9-]{1,32}$
        devicePseudonym:
          description: Revokes all tokens for this pseudonym.
          type: string
          pattern: ^[0-9a-f]{24}$
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    MatRevokeReply:
      type: object
      properties:
        revoked:
          type: boolean
          description: Whether a valid token was revoked. False if no validator knows a valid token with that ID, or if it was
            already revoked. In either case, the ID is rejected from now on.
        already:
          description: "For a `matId` with `revoked: false`, whether the token had already been revoked."
          type: boolean
        matIds:
          description: IDs of the tokens issued to the device or pseudonym.
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
        cutoffs:
          description: Number of pseudonyms whose earlier tokens are all revoked, even those missing from `matIds`.
          type: integer
      required:
        - revoked
    SignerPrepareRequest:
      type: object
      properties:
        count:
          type: integer
          minimum: 1
          maximum: 64
      required:
        - count
    SignerPrepareReply:
      type: object
      properties:
        groupKey:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: The group key that this validator's share belongs to. Only signers with the same group key can sign together.
        commitments:
          type: array
          items:
            type: object
            properties:
              index:
                type: integer
                minimum: 1
                maximum: 255
              hiding:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: 32 bytes, lower-case hex
              binding:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: 32 bytes, lower-case hex
            required:
              - index
              - hiding
              - binding
        batches:
          description: Tells a validator of version 0.10 that `signer.sign` accepts `more`.
          type: boolean
          const: true
      required:
        - groupKey
        - commitments
    SignerSignRequest:
      type: object
      properties:
        token:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The token with 64 zero bytes instead of its signature.
        proof:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 32 bytes, lower-case hex
        deviceMac:
          description: "MAC address that belongs to this pseudonym, used to find its keys. Default: the sender, if it is a device."
          type: string
          pattern: ^[0-9a-f]{12}$
        commitments:
          minItems: 2
          maxItems: 255
          type: array
          items:
            type: object
            properties:
              index:
                type: integer
                minimum: 1
                maximum: 255
              hiding:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: 32 bytes, lower-case hex
              binding:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: 32 bytes, lower-case hex
            required:
              - index
              - hiding
              - binding
        more:
          description: Further tokens to sign in the same round.
          maxItems: 31
          type: array
          items:
            type: object
            properties:
              token:
                type: string
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                description: The token with 64 zero bytes instead of its signature.
              proof:
                type: string
                pattern: ^[0-9a-f]{64}$
                description: 32 bytes, lower-case hex
              deviceMac:
                description: "MAC address that belongs to this pseudonym, used to find its keys. Default: the sender, if it is a
                  device."
                type: string
                pattern: ^[0-9a-f]{12}$
              commitments:
                minItems: 2
                maxItems: 255
                type: array
                items:
                  type: object
                  properties:
                    index:
                      type: integer
                      minimum: 1
                      maximum: 255
                    hiding:
                      type: string
                      pattern: ^[0-9a-f]{64}$
                      description: 32 bytes, lower-case hex
                    binding:
                      type: string
                      pattern: ^[0-9a-f]{64}$
                      description: 32 bytes, lower-case hex
                  required:
                    - index
                    - hiding
                    - binding
            required:
              - token
              - commitments
      required:
        - token
        - commitments
    SignerSignReply:
      anyOf:
        - type: object
          properties:
            part:
              type: string
              pattern: ^[0-9a-f]{64}$
              description: The signature share, if the request has no `more`.
          required:
            - part
        - type: object
          properties:
            parts:
              type: array
              items:
                anyOf:
                  - type: string
                    pattern: ^[0-9a-f]{64}$
                    description: 32 bytes, lower-case hex
                  - type: object
                    properties:
                      refused:
                        type: string
                    required:
                      - refused
              description: If the request has `more`, the signature share of every token, or the reason for refusing it.
          required:
            - parts
    HardwareStatusRequest:
      type: object
      properties: {}
    HardwareStatusReply:
      type: object
      properties:
        source:
          type: string
          description: Value of `hardware.source` in the configuration.
        format:
          description: The detected format, or null while the source is not open.
          type:
            - string
            - "null"
        state:
          type: string
          description: State of the sampler, such as `attached.measuring.armed`.
        trouble:
          description: "`deviceLost`, `overrun`, `gap`, `tooFewFrames`, `lowSnr`, `antennaLost`, `clipping`."
          type:
            - string
            - "null"
        reason:
          description: A description of the fault reported in `trouble`.
          type:
            - string
            - "null"
        warning:
          description: A weakness that does not prevent measuring, such as too little bandwidth.
          type:
            - string
            - "null"
        sourceProblem:
          description: A fault of the received samples, such as a wrong type or rate.
          type:
            - string
            - "null"
        sinkProblem:
          description: Why this node's pilots are not being transmitted properly.
          type:
            - string
            - "null"
        peerFrames:
          description: Number of frames that came from peers rather than from other senders.
          type: integer
        epoch:
          anyOf:
            - type: integer
              minimum: 0
              maximum: 4294967295
            - type: "null"
          description: Epoch of the last measured window.
        window:
          anyOf:
            - type: integer
            - type: "null"
          description: Index of the last measured window within its epoch.
        frames:
          type: integer
          description: Number of frames used to measure the channel.
        rateHz:
          type: number
          description: Frames per second.
        dropped:
          type: integer
          description: Number of damaged, truncated or missing records.
        snrDb:
          description: Mean signal-to-noise ratio, or null if the radio does not report it.
          type:
            - number
            - "null"
        entropyBits:
          description: Estimated min-entropy per window (SP 800-90B, most common value), or null until there are enough windows.
          type:
            - number
            - "null"
        peers:
          type: array
          items:
            type: object
            properties:
              node:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
              frames:
                type: integer
              places:
                type: integer
                description: Number of measurable subcarriers across all antenna pairs.
              snrDb:
                type:
                  - number
                  - "null"
            required:
              - node
              - frames
              - places
              - snrDb
          description: The peers from which frames were received.
      required:
        - source
        - format
        - state
        - trouble
        - reason
        - epoch
        - window
        - frames
        - rateHz
        - dropped
        - snrDb
        - entropyBits
        - peers
    HardwareCaptureRequest:
      type: object
      properties:
        durationMs:
          default: 1000
          description: Duration of the capture.
          type: integer
          minimum: 10
          maximum: 30000
    HardwareCaptureReply:
      type: object
      properties:
        durationMs:
          type: integer
        frames:
          type: integer
          description: Number of frames used to measure the channel.
        rateHz:
          type: number
          description: Frames per second.
        dropped:
          type: integer
          description: Number of damaged, truncated or missing records.
        snrDb:
          description: Mean signal-to-noise ratio, or null if the radio does not report it.
          type:
            - number
            - "null"
        entropyBits:
          description: Estimated min-entropy per window (SP 800-90B, most common value), or null until there are enough windows.
          type:
            - number
            - "null"
        peers:
          type: array
          items:
            type: object
            properties:
              node:
                type: string
                pattern: ^[a-z0-9-]{1,32}$
              frames:
                type: integer
              places:
                type: integer
                description: Number of measurable subcarriers across all antenna pairs.
              snrDb:
                type:
                  - number
                  - "null"
            required:
              - node
              - frames
              - places
              - snrDb
          description: The peers from which frames were received.
      required:
        - durationMs
        - frames
        - rateHz
        - dropped
        - snrDb
        - entropyBits
        - peers
    DeliveryKeysRequest:
      type: object
      properties:
        clients:
          minItems: 1
          maxItems: 255
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
      required:
        - clients
    DeliveryKeysReply:
      type: object
      properties:
        clients:
          type: array
          items:
            type: object
            properties:
              client_id:
                type: string
                pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
                description: Client name, such as alice.
              public_key:
                type: string
                minLength: 44
                maxLength: 44
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                description: Bytes, base64
              approved:
                type: boolean
                description: Whether the validators report the key as signed by an administrator.
              signed:
                description: The approval, which anyone can verify. Absent for keys registered by older versions.
                type: object
                properties:
                  replaced:
                    type: string
                    maxLength: 44
                    format: base64
                    contentEncoding: base64
                    pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                    description: The previous key, or empty if there was none.
                  challenge:
                    type: string
                    minLength: 24
                    maxLength: 24
                    format: base64
                    contentEncoding: base64
                    pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                    description: Bytes, base64
                  signature:
                    type: string
                    minLength: 88
                    maxLength: 88
                    format: base64
                    contentEncoding: base64
                    pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                    description: Bytes, base64
                  admin_proof:
                    description: Absent if the administrator's client did not send it.
                    type: object
                    properties:
                      payloadType:
                        type: string
                        maxLength: 256
                      payload:
                        type: string
                        maxLength: 1048576
                      signatures:
                        minItems: 1
                        maxItems: 8
                        type: array
                        items:
                          type: object
                          properties:
                            keyid:
                              type: string
                            sig:
                              type: string
                              maxLength: 128
                          required:
                            - keyid
                            - sig
                    required:
                      - payloadType
                      - payload
                      - signatures
                required:
                  - replaced
                  - challenge
                  - signature
            required:
              - client_id
              - public_key
              - approved
          description: The keys in request order. Unknown clients are omitted.
      required:
        - clients
    DeliveryDepositRequest:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        manifest:
          description: The signed assignment of shares to holders. Send it with the first request.
          type: object
          properties:
            payloadType:
              type: string
              maxLength: 256
            payload:
              type: string
              maxLength: 1048576
            signatures:
              minItems: 1
              maxItems: 8
              type: array
              items:
                type: object
                properties:
                  keyid:
                    type: string
                  sig:
                    type: string
                    maxLength: 128
                required:
                  - keyid
                  - sig
          required:
            - payloadType
            - payload
            - signatures
        from:
          type: integer
          minimum: 0
          maximum: 255
          description: Zero-based index of the first share in this request.
        shares:
          maxItems: 255
          type: array
          items:
            type: string
            format: base64
            contentEncoding: base64
            pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
            description: Bytes, base64
          description: The shares, each sealed for its holder.
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - backup_id
        - from
        - shares
    DeliveryDepositReply:
      type: object
      properties:
        missing:
          type: integer
          minimum: 0
          description: Number of shares still missing.
      required:
        - missing
    DeliverySecretRequest:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
      required:
        - backup_id
    DeliverySecretReply:
      type: object
      properties:
        threshold:
          type: integer
          minimum: 2
          maximum: 255
        points:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Commitments that new shares are verified against, 33 bytes each.
        sealed:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: SHA-256 of the encrypted secret.
        manifest:
          description: The signed manifest from when the secret was first shared.
          type: object
          properties:
            payloadType:
              type: string
              maxLength: 256
            payload:
              type: string
              maxLength: 1048576
            signatures:
              minItems: 1
              maxItems: 8
              type: array
              items:
                type: object
                properties:
                  keyid:
                    type: string
                  sig:
                    type: string
                    maxLength: 128
                required:
                  - keyid
                  - sig
          required:
            - payloadType
            - payload
            - signatures
        circle:
          description: The signed holder set, if the backup was created by resharing.
          type: object
          properties:
            payloadType:
              type: string
              maxLength: 256
            payload:
              type: string
              maxLength: 1048576
            signatures:
              minItems: 1
              maxItems: 8
              type: array
              items:
                type: object
                properties:
                  keyid:
                    type: string
                  sig:
                    type: string
                    maxLength: 128
                required:
                  - keyid
                  - sig
          required:
            - payloadType
            - payload
            - signatures
        reshare:
          description: The resharing in progress.
          type: object
          properties:
            reshare_id:
              type: string
              pattern: ^[0-9a-f]{32}$
              description: 16 bytes, lower-case hex
            threshold:
              type: integer
            to:
              type: array
              items:
                type: string
                pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
                description: Client name, such as alice.
            signed:
              type: boolean
          required:
            - reshare_id
            - threshold
            - to
            - signed
      required:
        - threshold
        - points
        - sealed
    DeliveryUpgradeRequest:
      type: object
      properties:
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    DeliveryUpgradeReply:
      type: object
      properties:
        sealed:
          type: integer
          minimum: 0
          description: Number of shares that validators could read before this call.
        away:
          type: array
          items:
            type: string
          description: Validators that did not reply and therefore still have their backups.
        seen:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
          description: Secrets that were exposed to a validator and should be rotated.
      required:
        - sealed
        - away
        - seen
    DeliveryRegisterRequest:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        public_key:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Bytes, base64
        replace:
          description: Allows replacing the client's existing key. Requires `approval`.
          type: boolean
        approval:
          description: An administrator's signature.
          type: object
          properties:
            signature:
              type: string
              minLength: 88
              maxLength: 88
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
              description: Signature over the fields listed in docs/wire.md.
            admin_proof:
              description: The administrator's authorisation, if it differs from the one in the membership.
          required:
            - signature
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - client_id
        - public_key
    DeliveryRegisterReply:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        held:
          description: If a key was replaced, the backups in which the client had a share.
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
        undeliverable:
          description: If a key was replaced, the backups whose uncollected share only a previous key can open.
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
        names:
          description: Backup names, keyed by backup ID.
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: string
      required:
        - client_id
    DeliveryRequestRequest:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        client_public_key:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Must match the registered key.
        nonce:
          type: string
          minLength: 24
          maxLength: 24
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: A random value that is unique to this request.
        timestamp:
          type: integer
          minimum: 0
          description: When the request was signed.
        signature:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The client's signature over the fields listed in docs/wire.md.
        algorithm:
          description: The algorithm that seals the share.
          type: string
          const: ecies-secp256k1-aes256gcm-1
      required:
        - client_id
        - backup_id
        - client_public_key
        - nonce
        - timestamp
        - signature
    DeliveryRequestReply:
      type: object
      properties:
        delivery_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        encrypted_share:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Bytes, base64
        signature:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Ed25519 signature by `server_key`.
        timestamp:
          type: integer
          minimum: 0
          description: When the share was sealed.
        share:
          type: integer
          minimum: 1
          maximum: 255
          description: Index of the share in its backup.
        server_key:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Bytes, base64
        server_key_until:
          type: integer
          minimum: 0
        server_key_proof:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Signature by the validator's member key that certifies `server_key`.
        algorithm:
          description: The algorithm that seals the share.
          type: string
          const: ecies-secp256k1-aes256gcm-1
        system_key:
          description: The cluster's public system key (`U…`).
          type: string
          maxLength: 64
        system_key_proof:
          description: A MAC from the share's creator that authenticates `system_key`.
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
      required:
        - delivery_id
        - encrypted_share
        - signature
        - timestamp
        - share
        - server_key
        - server_key_until
        - server_key_proof
    DeliveryBatchRequest:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        backup_ids:
          minItems: 1
          maxItems: 50
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
        client_public_key:
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Must match the registered key.
        nonce:
          type: string
          minLength: 24
          maxLength: 24
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: A random value that is unique to this request.
        timestamp:
          type: integer
          minimum: 0
          description: When the request was signed.
        signature:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The client's signature over the fields listed in docs/wire.md.
        algorithm:
          description: The algorithm that seals the share.
          type: string
          const: ecies-secp256k1-aes256gcm-1
      required:
        - client_id
        - backup_ids
        - client_public_key
        - nonce
        - timestamp
        - signature
    DeliveryBatchReply:
      type: object
      properties:
        shares:
          type: array
          items:
            type: object
            properties:
              delivery_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              encrypted_share:
                type: string
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                description: Bytes, base64
              signature:
                type: string
                minLength: 88
                maxLength: 88
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                description: Ed25519 signature by `server_key`.
              timestamp:
                type: integer
                minimum: 0
                description: When the share was sealed.
              share:
                type: integer
                minimum: 1
                maximum: 255
                description: Index of the share in its backup.
              server_key:
                type: string
                minLength: 44
                maxLength: 44
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                description: Bytes, base64
              server_key_until:
                type: integer
                minimum: 0
              server_key_proof:
                type: string
                minLength: 88
                maxLength: 88
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                description: Signature by the validator's member key that certifies `server_key`.
              algorithm:
                description: The algorithm that seals the share.
                type: string
                const: ecies-secp256k1-aes256gcm-1
              system_key:
                description: The cluster's public system key (`U…`).
                type: string
                maxLength: 64
              system_key_proof:
                description: A MAC from the share's creator that authenticates `system_key`.
                type: string
                minLength: 44
                maxLength: 44
                format: base64
                contentEncoding: base64
                pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
              backup_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
            required:
              - delivery_id
              - encrypted_share
              - signature
              - timestamp
              - share
              - server_key
              - server_key_until
              - server_key_proof
              - backup_id
        refused:
          type: array
          items:
            type: object
            properties:
              backup_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              code:
                type: string
              message:
                type: string
            required:
              - backup_id
              - code
              - message
          description: Undelivered shares, each with the error code that an individual request would return. Retry shares that
            failed with `BATCH_FULL`.
      required:
        - shares
        - refused
    DeliveryConfirmRequest:
      type: object
      properties:
        delivery_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        received_successfully:
          type: boolean
        proof:
          description: Proof that the client has read the share. Required if `received_successfully` is true.
          type: string
          minLength: 44
          maxLength: 44
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
        reason:
          description: Why the share was not received.
          type: string
          maxLength: 200
        nonce:
          type: string
          minLength: 24
          maxLength: 24
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: A random value that is unique to this request.
        timestamp:
          type: integer
          minimum: 0
          description: When the request was signed.
        signature:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The client's signature over the fields listed in docs/wire.md.
        evidence:
          description: For a share created by resharing, a signature made with the share's value.
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
      required:
        - delivery_id
        - client_id
        - received_successfully
        - nonce
        - timestamp
        - signature
    DeliveryConfirmReply:
      type: object
      properties:
        confirmed:
          type: boolean
        message:
          type: string
      required:
        - confirmed
        - message
    DeliveryStatusRequest:
      type: object
      properties:
        delivery_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        nonce:
          type: string
          minLength: 24
          maxLength: 24
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: A random value that is unique to this request.
        timestamp:
          type: integer
          minimum: 0
          description: When the request was signed.
        signature:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The client's signature over the fields listed in docs/wire.md.
      required:
        - delivery_id
        - client_id
        - nonce
        - timestamp
        - signature
    DeliveryStatusReply:
      type: object
      properties:
        delivery_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        status:
          type: string
          enum:
            - PENDING
            - DELIVERED
            - CONFIRMED
            - FAILED
        created_at:
          type: integer
          minimum: 0
        delivered_at:
          type: integer
          minimum: 0
        confirmed_at:
          type: integer
          minimum: 0
        retry_count:
          type: integer
          minimum: 0
        last_error:
          type: string
        asked_at:
          description: When the client was last asked to prove that it can still read the share.
          type: integer
          minimum: 0
        proven_at:
          description: When the client last proved that it can still read the confirmed share.
          type: integer
          minimum: 0
        is_replaced:
          description: Whether newer shares have replaced this one.
          type: boolean
      required:
        - delivery_id
        - client_id
        - backup_id
        - status
        - created_at
        - retry_count
        - last_error
    DeliveryContributeRequest:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        reshare_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        points:
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: Commitments that the parts are verified against, 33 bytes each.
        parts:
          minItems: 2
          maxItems: 255
          type: array
          items:
            type: string
            minLength: 152
            maxLength: 152
            format: base64
            contentEncoding: base64
            pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
            description: Bytes, base64
          description: One part for each new client, sealed for that client's key.
        nonce:
          type: string
          minLength: 24
          maxLength: 24
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: A random value that is unique to this request.
        timestamp:
          type: integer
          minimum: 0
          description: When the request was signed.
        signature:
          type: string
          minLength: 88
          maxLength: 88
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
          description: The client's signature over the fields listed in docs/wire.md.
        marks:
          description: A 16-byte MAC for each new client that authenticates the system key.
          type: string
          format: base64
          contentEncoding: base64
          pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
      required:
        - client_id
        - reshare_id
        - points
        - parts
        - nonce
        - timestamp
        - signature
    DeliveryContributeReply:
      type: object
      properties:
        taken:
          type: integer
          minimum: 0
          maximum: 255
          description: Number of clients that have contributed.
        needed:
          type: integer
          minimum: 0
          maximum: 255
      required:
        - taken
        - needed
    DeliveryReshareRequest:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        threshold:
          description: Number of new shares needed to recover the secret.
          type: integer
          minimum: 2
          maximum: 255
        to:
          description: The clients that receive the new shares.
          minItems: 2
          maxItems: 255
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
        cancel:
          description: Cancels the resharing in progress.
          type: boolean
        circle:
          description: The names and keys of the new holders, signed by an administrator.
          type: object
          properties:
            payloadType:
              type: string
              maxLength: 256
            payload:
              type: string
              maxLength: 1048576
            signatures:
              minItems: 1
              maxItems: 8
              type: array
              items:
                type: object
                properties:
                  keyid:
                    type: string
                  sig:
                    type: string
                    maxLength: 128
                required:
                  - keyid
                  - sig
          required:
            - payloadType
            - payload
            - signatures
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - backup_id
    DeliveryReshareReply:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        state:
          type: string
          enum:
            - splitting
            - delivering
            - replaced
            - cancelled
          description: "`splitting`: waiting for the old holders to contribute. `delivering`: waiting for the new holders to fetch
            their shares."
        next_backup_id:
          description: The backup ID of the new shares.
          type: string
          pattern: ^[0-9a-f]{32}$
        threshold:
          type: integer
          minimum: 2
          maximum: 255
        to:
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
        needed:
          description: Number of clients that must contribute.
          type: integer
          minimum: 0
        from:
          description: Clients that can contribute.
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
        taken:
          description: Clients that have contributed.
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
        refused:
          description: Clients whose contribution did not match their share.
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
        unproven:
          description: Clients that confirmed their new share without a proof because they run an older release.
          type: array
          items:
            type: string
            pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
            description: Client name, such as alice.
      required:
        - backup_id
        - state
    DeliveryVerifyRequest:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    DeliveryVerifyReply:
      type: object
      properties:
        asked:
          type: integer
          minimum: 0
        waiting:
          type: integer
          minimum: 0
          description: Number of shares that are not confirmed yet.
      required:
        - asked
        - waiting
    DeliveryRemoveRequest:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - client_id
    DeliveryRemoveReply:
      type: object
      properties:
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        held:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
          description: Current backups in which the client has a share.
        waiting:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
          description: Backups for which delivery to this client was cancelled.
        names:
          description: Backup names, keyed by backup ID.
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: string
      required:
        - client_id
        - held
        - waiting
    DeliveryHoldersRequest:
      type: object
      properties:
        after:
          description: The `next` value from the previous reply.
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
    DeliveryHoldersReply:
      type: object
      properties:
        holders:
          type: array
          items:
            type: object
            properties:
              client_id:
                type: string
                pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
                description: Client name, such as alice.
              since:
                type: integer
                minimum: 0
                description: When the key was registered, or when the client was removed.
              state:
                type: string
                enum:
                  - approved
                  - registered
                  - removed
                description: "`approved` means that an administrator signed the key."
              held:
                type: integer
                minimum: 0
                description: Number of shares that the client has confirmed.
              waiting:
                type: integer
                minimum: 0
                description: Number of shares that the client has not yet fetched from the server.
              overdue:
                type: integer
                minimum: 0
                description: Number of shares with an outstanding proof request.
              seen_at:
                description: When the client last fetched, confirmed or proved a share.
                type: integer
                minimum: 0
              admin:
                description: The administrator who signed the key (`U…`).
                type: string
              is_former:
                description: Whether the signing administrator has been replaced. If so, the client receives no new shares until a
                  current administrator signs its key.
                type: boolean
            required:
              - client_id
              - since
              - state
              - held
              - waiting
              - overdue
        next:
          description: The cursor for the next page. Absent on the last page.
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
      required:
        - holders
    DeliveryReadyRequest:
      type: object
      properties: {}
    DeliveryReadyReply:
      type: object
      properties: {}
    DeliveryListRequest:
      type: object
      properties:
        id:
          description: A delivery ID or backup ID.
          type: string
          pattern: ^[0-9a-f]{32}$
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        status:
          type: string
          enum:
            - PENDING
            - DELIVERED
            - CONFIRMED
            - FAILED
        overdue:
          description: Lists only deliveries with an outstanding proof request.
          type: boolean
        usability:
          description: Also counts the usable shares, of one backup if `id` is given.
          type: boolean
        before:
          description: The `next` value from the previous reply.
          type: integer
          minimum: 0
        limit:
          type: integer
          minimum: 1
          maximum: 500
    DeliveryListReply:
      type: object
      properties:
        counts:
          type: object
          properties:
            PENDING:
              type: integer
              minimum: 0
            DELIVERED:
              type: integer
              minimum: 0
            CONFIRMED:
              type: integer
              minimum: 0
            FAILED:
              type: integer
              minimum: 0
          required:
            - PENDING
            - DELIVERED
            - CONFIRMED
            - FAILED
        overdue:
          description: Number of shares with an outstanding proof request.
          type: integer
          minimum: 0
        usable:
          type: integer
          minimum: 0
          description: Number of confirmed shares of current backups that their holders can still use.
        reshare_due:
          type: array
          items:
            type: object
            properties:
              backup_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              threshold:
                type: integer
                minimum: 0
              total:
                type: integer
                minimum: 0
              usable:
                type: integer
                minimum: 0
              lost:
                type: array
                items:
                  type: object
                  properties:
                    client_id:
                      type: string
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
                      description: Client name, such as alice.
                    reason:
                      type: string
                      enum:
                        - removed
                        - key_replaced
                        - proof_overdue
                  required:
                    - client_id
                    - reason
            required:
              - backup_id
              - threshold
              - total
              - usable
              - lost
          description: The backups that have lost a share, the most endangered first.
        deliveries:
          type: array
          items:
            type: object
            properties:
              delivery_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              client_id:
                type: string
                pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
                description: Client name, such as alice.
              backup_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              status:
                type: string
                enum:
                  - PENDING
                  - DELIVERED
                  - CONFIRMED
                  - FAILED
              created_at:
                type: integer
                minimum: 0
              delivered_at:
                type: integer
                minimum: 0
              confirmed_at:
                type: integer
                minimum: 0
              retry_count:
                type: integer
                minimum: 0
              last_error:
                type: string
              asked_at:
                description: When the client was last asked to prove that it can still read the share.
                type: integer
                minimum: 0
              proven_at:
                description: When the client last proved that it can still read the confirmed share.
                type: integer
                minimum: 0
              is_replaced:
                description: Whether newer shares have replaced this one.
                type: boolean
            required:
              - delivery_id
              - client_id
              - backup_id
              - status
              - created_at
              - retry_count
              - last_error
        names:
          description: Backup names, keyed by backup ID.
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: string
        history:
          type: array
          items:
            type: object
            properties:
              at:
                type: integer
                minimum: 0
              status:
                type: string
                enum:
                  - PENDING
                  - DELIVERED
                  - CONFIRMED
                  - FAILED
              retry_count:
                type: integer
                minimum: 0
              error:
                type: string
            required:
              - at
              - status
              - retry_count
              - error
        next:
          description: The cursor for the next page. Absent on the last page.
          type: integer
          minimum: 0
        client:
          description: The client specified in the request.
          type: object
          properties:
            public_key:
              description: Absent if the client is not registered.
              type: string
              minLength: 44
              maxLength: 44
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
            challenge:
              type: string
              minLength: 24
              maxLength: 24
              format: base64
              contentEncoding: base64
              pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
              description: A single-use challenge that an administrator must sign to change the key.
          required:
            - challenge
      required:
        - counts
        - deliveries
    DeliveryRetryRequest:
      type: object
      properties:
        delivery_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - delivery_id
    DeliveryRetryReply:
      type: object
      properties:
        delivery_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        status:
          type: string
          enum:
            - PENDING
            - DELIVERED
            - CONFIRMED
            - FAILED
        created_at:
          type: integer
          minimum: 0
        delivered_at:
          type: integer
          minimum: 0
        confirmed_at:
          type: integer
          minimum: 0
        retry_count:
          type: integer
          minimum: 0
        last_error:
          type: string
        asked_at:
          description: When the client was last asked to prove that it can still read the share.
          type: integer
          minimum: 0
        proven_at:
          description: When the client last proved that it can still read the confirmed share.
          type: integer
          minimum: 0
        is_replaced:
          description: Whether newer shares have replaced this one.
          type: boolean
      required:
        - delivery_id
        - client_id
        - backup_id
        - status
        - created_at
        - retry_count
        - last_error
    DeliveryRepairRequest:
      type: object
      properties:
        check:
          description: Reports problems without repairing them.
          type: boolean
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    DeliveryRepairReply:
      type: object
      properties:
        found:
          type: array
          items:
            type: object
            properties:
              problem:
                type: string
              count:
                type: integer
                minimum: 1
              mended:
                type: boolean
            required:
              - problem
              - count
              - mended
      required:
        - found
    DeliveryRestoreRequest:
      type: object
      properties:
        backup:
          description: The backup to restore. Omit it to list the backups.
          type: string
          maxLength: 64
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    DeliveryRestoreReply:
      type: object
      properties:
        backups:
          type: array
          items:
            type: string
        restored:
          type: string
        saved:
          description: A backup of the data as it was before the restore.
          type: string
        forgotten:
          description: Backups that were reshared after the restore point. Their new shares are missing from the restored data.
          type: array
          items:
            type: object
            properties:
              backup_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
              next_backup_id:
                type: string
                pattern: ^[0-9a-f]{32}$
                description: 16 bytes, lower-case hex
            required:
              - backup_id
              - next_backup_id
        names:
          description: Backup names, keyed by backup ID.
          type: object
          propertyNames:
            type: string
          additionalProperties:
            type: string
      required:
        - backups
    DeliveryNameRequest:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        name:
          type: string
          maxLength: 100
          pattern: ^[^\p{Cc}\p{Cf}\p{Zl}\p{Zp}]*$
          description: The new name. An empty string removes the name.
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - backup_id
        - name
    DeliveryNameReply:
      type: object
      properties:
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
      required:
        - backup_id
    DeliveryLogRequest:
      type: object
      properties:
        after:
          description: The last event from the previous reply, or a start time.
          type: object
          properties:
            at:
              type: integer
              minimum: 0
            did:
              type: string
              description: The action, such as shared, delivered, confirmed, removed or restored.
            client_id:
              type: string
              description: The affected client, or empty if there is none.
            backup_id:
              type: string
              description: The affected backup, or empty if there is none.
            who:
              type: string
              description: The client or user who performed the action. User names are self-declared and not verified.
            more:
              type: string
        client_id:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$
          description: Client name, such as alice.
        backup_id:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: 16 bytes, lower-case hex
        limit:
          type: integer
          minimum: 1
          maximum: 500
    DeliveryLogReply:
      type: object
      properties:
        events:
          type: array
          items:
            type: object
            properties:
              at:
                type: integer
                minimum: 0
              did:
                type: string
                description: The action, such as shared, delivered, confirmed, removed or restored.
              client_id:
                type: string
                description: The affected client, or empty if there is none.
              backup_id:
                type: string
                description: The affected backup, or empty if there is none.
              who:
                type: string
                description: The client or user who performed the action. User names are self-declared and not verified.
              more:
                type: string
            required:
              - at
              - did
              - client_id
              - backup_id
              - who
              - more
          description: The events. An empty list marks the end of the log.
      required:
        - events
    DeliveryFollowRequest:
      type: object
      properties:
        to:
          description: "The log position to catch up to. Default: the end of the log."
          type: string
        copy:
          description: Also makes the validator copy its tables to the log. Use this when the tables contain data that the log
            lacks.
          type: boolean
        forget:
          description: Also makes the validator delete any backups that contain readable shares.
          type: boolean
    DeliveryFollowReply:
      type: object
      properties:
        position:
          description: The validator's latest log entry and known terms.
          type: string
        commands:
          description: Tells a validator of version 0.10 that it can write command names to the log, instead of SQL.
          type: boolean
    DeliveryProfileRequest:
      type: object
      properties: {}
    DeliveryProfileReply:
      type: object
      properties:
        curve:
          type: string
          description: "The secp256k1 implementation: native, node or noble."
        counts:
          type: object
          properties:
            PENDING:
              type: integer
              minimum: 0
            DELIVERED:
              type: integer
              minimum: 0
            CONFIRMED:
              type: integer
              minimum: 0
            FAILED:
              type: integer
              minimum: 0
          required:
            - PENDING
            - DELIVERED
            - CONFIRMED
            - FAILED
        bytes:
          type: integer
          minimum: 0
          description: Size of the tables in bytes.
        seen:
          type: array
          items:
            type: string
            pattern: ^[0-9a-f]{32}$
            description: 16 bytes, lower-case hex
          description: Current secrets that were exposed to a validator because an older client shared them.
        kept:
          type: integer
          minimum: 0
          description: Number of shares and resharing parts that validators can read.
        steps:
          type: array
          items:
            type: object
            properties:
              step:
                type: string
              count:
                type: integer
                minimum: 0
              mean:
                type: number
                minimum: 0
              p99:
                type: number
                minimum: 0
            required:
              - step
              - count
              - mean
              - p99
      required:
        - curve
        - counts
        - bytes
        - seen
        - kept
        - steps
    LedgerStatusRequest:
      type: object
      properties: {}
    LedgerStatusReply:
      type: object
      properties:
        state:
          type: string
          enum:
            - looking
            - syncing
            - inStep
            - waiting
            - stopped
            - halted
        height:
          type: integer
          minimum: 0
        targetHeight:
          type: integer
          minimum: 0
          description: The highest block that another validator has proved to be final.
        strategy:
          anyOf:
            - type: string
              enum:
                - fast
                - incremental
                - parallel
            - type: "null"
        peers:
          type: integer
        reason:
          description: Error code of the failure that caused the current backoff.
          type:
            - string
            - "null"
        votes:
          type: boolean
          description: Whether this validator is currently voting.
        hasVoted:
          type: boolean
          description: Whether the store holds a commit vote. False after the store was lost.
        hash:
          anyOf:
            - type: string
              pattern: ^[0-9a-f]{64}$
              description: 32 bytes, lower-case hex
            - type: "null"
          description: Hash of the last block.
        progress:
          type: object
          properties:
            currentHeight:
              type: integer
              minimum: 0
            targetHeight:
              type: integer
              minimum: 0
            syncedBlocks:
              type: integer
              minimum: 0
            remainingBlocks:
              type: integer
              minimum: 0
            syncPercentage:
              type: number
            estimatedCompletionMs:
              type:
                - number
                - "null"
            downloadRate:
              type: number
              description: Blocks per second.
            currentStrategy:
              anyOf:
                - type: string
                  enum:
                    - fast
                    - incremental
                    - parallel
                - type: "null"
            trend:
              type: string
              enum:
                - faster
                - steady
                - slower
                - stalled
          required:
            - currentHeight
            - targetHeight
            - syncedBlocks
            - remainingBlocks
            - syncPercentage
            - estimatedCompletionMs
            - downloadRate
            - currentStrategy
            - trend
        nextSet:
          anyOf:
            - type: object
              properties:
                number:
                  type: integer
                  minimum: 0
                keys:
                  type: array
                  items:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: 32 bytes, lower-case hex
                needsRecovery:
                  type: boolean
                  description: Whether the membership has too few of these keys for a quorum.
              required:
                - number
                - keys
                - needsRecovery
            - type: "null"
          description: The validator set that votes on the next block. Null until it is known.
      required:
        - state
        - height
        - targetHeight
        - strategy
        - peers
        - reason
        - votes
        - hasVoted
        - hash
        - progress
        - nextSet
    LedgerShowRequest:
      type: object
      properties:
        height:
          description: "Default: the last block."
          type: integer
          minimum: 0
    LedgerShowReply:
      type: object
      properties:
        height:
          type: integer
          minimum: 0
        hash:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 32 bytes, lower-case hex
        parent:
          type: string
          pattern: ^[0-9a-f]{64}$
          description: 32 bytes, lower-case hex
        view:
          type: integer
        timeMs:
          type: number
        proposer:
          anyOf:
            - type: string
              pattern: ^[a-z0-9-]{1,32}$
            - type: "null"
          description: Null if the proposer is no longer a member.
        entries:
          type: array
          items:
            type: object
            properties:
              key:
                type: string
              value:
                description: Null if the entry was deleted.
                type:
                  - string
                  - "null"
            required:
              - key
              - value
          description: The state changes made by the block.
      required:
        - height
        - hash
        - parent
        - view
        - timeMs
        - proposer
        - entries
    LedgerStartRequest:
      type: object
      properties:
        to:
          type: integer
          minimum: 0
        strategy:
          type: string
          enum:
            - fast
            - incremental
            - parallel
        acceptLoss:
          description: Whether a sole validator continues without the blocks that it has lost.
          type: boolean
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    LedgerStartReply:
      type: object
      properties: {}
    LedgerStopRequest:
      type: object
      properties:
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
    LedgerStopReply:
      type: object
      properties: {}
    LedgerRecoverRequest:
      type: object
      properties:
        envelope:
          type: object
          properties:
            payloadType:
              type: string
              maxLength: 256
            payload:
              type: string
              maxLength: 1048576
            signatures:
              minItems: 1
              maxItems: 8
              type: array
              items:
                type: object
                properties:
                  keyid:
                    type: string
                  sig:
                    type: string
                    maxLength: 128
                required:
                  - keyid
                  - sig
          required:
            - payloadType
            - payload
            - signatures
        by:
          description: The caller as user@host/pid, for the audit log. It is self-declared and not verified.
          type: string
          maxLength: 128
      required:
        - envelope
    LedgerRecoverReply:
      type: object
      properties: {}
    LedgerFetchRequest:
      oneOf:
        - type: object
          properties:
            want:
              type: string
              const: head
          required:
            - want
          description: Requests the peer's last block with its commit proof.
        - type: object
          properties:
            want:
              type: string
              const: headers
            from:
              type: integer
              minimum: 0
            to:
              type: integer
              minimum: 0
            deflate:
              description: Whether the bytes may be compressed (raw deflate, RFC 1951).
              type: boolean
          required:
            - want
            - from
            - to
          description: Requests headers in ascending order.
        - type: object
          properties:
            want:
              type: string
              const: payloads
            from:
              type: integer
              minimum: 0
            to:
              type: integer
              minimum: 0
            deflate:
              description: Whether the bytes may be compressed (raw deflate, RFC 1951).
              type: boolean
          required:
            - want
            - from
            - to
          description: Requests as many payloads as fit in a reply, in ascending order.
        - type: object
          properties:
            want:
              type: string
              const: blocks
            from:
              type: integer
              minimum: 0
            to:
              type: integer
              minimum: 0
            deflate:
              description: Whether the bytes may be compressed (raw deflate, RFC 1951).
              type: boolean
          required:
            - want
            - from
            - to
          description: Requests as many blocks as fit in a reply, in ascending order. Each block carries its own signatures.
        - type: object
          properties:
            want:
              type: string
              const: sets
            after:
              type: integer
              minimum: 0
          required:
            - want
            - after
          description: Requests the validator set changes that follow the given set number.
        - type: object
          properties:
            want:
              type: string
              const: snapshot
            height:
              type: integer
              minimum: 0
          required:
            - want
          description: Requests the block and proof for the newest snapshot, or for the snapshot at the given height.
        - type: object
          properties:
            want:
              type: string
              const: chunk
            height:
              type: integer
              minimum: 0
            bucket:
              type: integer
              minimum: 0
              maximum: 1023
            buckets:
              description: "Maximum number of buckets. Default: as many as fit."
              type: integer
              minimum: 1
              maximum: 1024
            at:
              description: Byte offset within the chunk. Set it to receive an oversized chunk in parts.
              type: integer
              minimum: 0
            deflate:
              description: Whether the bytes may be compressed (raw deflate, RFC 1951).
              type: boolean
          required:
            - want
            - height
            - bucket
          description: Requests one chunk of a snapshot.
        - type: object
          properties:
            want:
              type: string
              const: leaves
            height:
              type: integer
              minimum: 0
          required:
            - want
            - height
          description: Requests all of a snapshot's bucket hashes.
    LedgerFetchReply:
      type: object
      properties:
        bytes:
          description: The requested data, as bytes (docs/wire.md, section 8). Requires a CBOR request.
        refused:
          type: string
          enum:
            - busy
            - pruned
            - unknown
        first:
          description: The lowest block height stored on this node.
          type: integer
          minimum: 0
        afterMs:
          description: How long to wait before retrying after `busy`.
          type: integer
        deflated:
          description: Whether `bytes` are compressed (raw deflate, RFC 1951).
          type: boolean
    LedgerOriginRequest:
      type: object
      properties: {}
    LedgerOriginReply:
      type: object
      properties:
        envelope: {}
      required:
        - envelope
    LedgerRoundRequest:
      oneOf:
        - type: object
          properties:
            step:
              type: string
              const: lock
            view:
              type: integer
              minimum: 0
          required:
            - step
            - view
          description: Requests the validator's locked block and a promise not to vote in an earlier view.
        - type: object
          properties:
            step:
              type: string
              const: prepare
            view:
              type: integer
              minimum: 0
            block:
              description: The block, as bytes (docs/wire.md, section 8). Requires a CBOR request.
            justify:
              description: The block's certificate, as bytes (docs/wire.md, section 8). Requires a CBOR request.
          required:
            - step
            - view
            - block
          description: Requests a prepare vote for this block.
        - type: object
          properties:
            step:
              type: string
              const: commit
            certificate:
              description: The block's certificate, as bytes (docs/wire.md, section 8). Requires a CBOR request.
          required:
            - step
            - certificate
          description: Requests a commit vote for this certificate.
        - type: object
          properties:
            step:
              type: string
              const: decided
            block:
              description: The block, as bytes (docs/wire.md, section 8). Requires a CBOR request.
            proof:
              description: The block's header and commit proof, as bytes (docs/wire.md, section 8). Requires a CBOR request.
          required:
            - step
            - block
            - proof
    LedgerRoundReply:
      type: object
      properties:
        height:
          type: integer
          minimum: 0
        refused:
          description: Why the validator did not vote.
          type: string
        signature:
          description: The vote, as bytes (docs/wire.md, section 8). Requires a CBOR request.
        certificate:
          description: The certificate that the validator is locked on, as bytes (docs/wire.md, section 8). Requires a CBOR request.
        block:
          description: The locked block, as bytes (docs/wire.md, section 8). Requires a CBOR request.
      required:
        - height
    EventEpochBegan:
      type: object
      properties:
        id:
          type: string
          description: Identifies the change. Nodes that report the same change use the same ID.
        type:
          type: string
          description: The last token of the subject, such as `epochBegan`.
        node:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The node that published the event.
        atMs:
          type: number
          description: When the node saw the change, in Unix ms on that node's system clock.
        epoch:
          type: integer
          minimum: 0
          maximum: 4294967295
        epochStartMs:
          type: number
          description: Start of this epoch in cluster time, as Unix ms.
        epochDurationMs:
          type: integer
        synchronized:
          type: boolean
          description: False if the validator is in holdover.
      required:
        - id
        - type
        - node
        - atMs
        - epoch
        - epochStartMs
        - epochDurationMs
        - synchronized
    EventLeaderChanged:
      type: object
      properties:
        id:
          type: string
          description: Identifies the change. Nodes that report the same change use the same ID.
        type:
          type: string
          description: The last token of the subject, such as `epochBegan`.
        node:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The node that published the event.
        atMs:
          type: number
          description: When the node saw the change, in Unix ms on that node's system clock.
        leader:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
        term:
          type: integer
          minimum: 0
          maximum: 4294967295
          description: The election term. A higher term replaces a lower one.
      required:
        - id
        - type
        - node
        - atMs
        - leader
        - term
    EventMembershipChanged:
      type: object
      properties:
        id:
          type: string
          description: Identifies the change. Nodes that report the same change use the same ID.
        type:
          type: string
          description: The last token of the subject, such as `epochBegan`.
        node:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The node that published the event.
        atMs:
          type: number
          description: When the node saw the change, in Unix ms on that node's system clock.
        version:
          type: integer
          description: The sequence number of the membership.
        added:
          type: array
          items:
            type: string
            pattern: ^[a-z0-9-]{1,32}$
          description: The members that this validator's previous version lacked.
        removed:
          type: array
          items:
            type: string
            pattern: ^[a-z0-9-]{1,32}$
          description: The members that only this validator's previous version had.
      required:
        - id
        - type
        - node
        - atMs
        - version
        - added
        - removed
    EventTokenRevoked:
      type: object
      properties:
        id:
          type: string
          description: Identifies the change. Nodes that report the same change use the same ID.
        type:
          type: string
          description: The last token of the subject, such as `epochBegan`.
        node:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The node that published the event.
        atMs:
          type: number
          description: When the node saw the change, in Unix ms on that node's system clock.
        matId:
          type: string
          pattern: ^[0-9a-f]{32}$
          description: The ID of the token.
      required:
        - id
        - type
        - node
        - atMs
        - matId
    EventActorExited:
      type: object
      properties:
        id:
          type: string
          description: Identifies the change. Nodes that report the same change use the same ID.
        type:
          type: string
          description: The last token of the subject, such as `epochBegan`.
        node:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The node that published the event.
        atMs:
          type: number
          description: When the node saw the change, in Unix ms on that node's system clock.
        actor:
          type: string
          description: The ID of the actor. In events from `host`, it is the name of a node or nats-server.
        incarnation:
          type: integer
          description: Counts the starts of this actor since its supervisor started.
        reason:
          type: string
          enum:
            - normal
            - shutdown
            - killed
            - error
            - timeout
            - hung
            - outOfMemory
        code:
          description: The error code, if there is one. The message is only in the log.
          type: string
        willRestart:
          type: boolean
          description: Whether its supervisor will start it again.
      required:
        - id
        - type
        - node
        - atMs
        - actor
        - incarnation
        - reason
        - willRestart
    EventActorRestarted:
      type: object
      properties:
        id:
          type: string
          description: Identifies the change. Nodes that report the same change use the same ID.
        type:
          type: string
          description: The last token of the subject, such as `epochBegan`.
        node:
          type: string
          pattern: ^[a-z0-9-]{1,32}$
          description: The node that published the event.
        atMs:
          type: number
          description: When the node saw the change, in Unix ms on that node's system clock.
        actor:
          type: string
          description: The ID of the actor. In events from `host`, it is the name of a node or nats-server.
        incarnation:
          type: integer
          description: Counts the starts of this actor since its supervisor started.
      required:
        - id
        - type
        - node
        - atMs
        - actor
        - incarnation
    Error:
      type: object
      required:
        - error
      properties:
        error:
          type: object
          required:
            - code
            - message
            - details
          properties:
            code:
              type: string
              pattern: ^[A-Z][A-Z0-9_]*$
              description: A stable error code. The CLI prints the same code.
            message:
              type: string
            details:
              type: object
              description: Structured details, such as the invalid field, its offset or the exceeded limit.
    Headers:
      type: object
      properties:
        Content-Type:
          enum:
            - application/json
            - application/cbor
            - application/vnd.isochron.tlv
        traceparent:
          type: string
          description: W3C Trace Context.
