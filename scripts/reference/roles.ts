/**
 * Describes the leader, validator and device roles across statecharts, for docs/machines.md. test/docs/roles.test.ts
 * checks them against the statecharts.
 */

interface Role {
  readonly name: string;
  /** Maps each label to `machine.path.of.state` */
  readonly states: Readonly<Record<string, string>>;
  /** Maps each `from → to` pair of labels to `machine, state: event [guard] → state` */
  readonly arrows: Readonly<Record<string, string>>;
}

const leader: Role = {
  name: 'leader',
  states: {
    started: 'election.unconfigured',
    'discovering the leader': 'election.starting',
    leading: 'election.leading',
    'broadcasting beacons': 'beacon.broadcasting',
    'advancing epochs': 'beacon.broadcasting.advancingEpoch',
    'rotating the configuration': 'beacon.broadcasting.rotatingConfig',
  },
  arrows: {
    'started → discovering the leader': 'election, unconfigured: membership.updated → starting',
    'discovering the leader → leading': 'election, claiming: claim done → leading',
    'leading → broadcasting beacons': 'beacon, standby: leadership.won → broadcasting',
    'broadcasting beacons → advancing epochs':
      'beacon, broadcasting.readingClock: clock.read [isNewEpoch] → broadcasting.advancingEpoch',
    'advancing epochs → rotating the configuration':
      'beacon, broadcasting.checkingConfig: always [isRotationDue] → broadcasting.rotatingConfig',
    'rotating the configuration → broadcasting beacons':
      'beacon, broadcasting.rotatingConfig: config.rotated → broadcasting.sending',
  },
};

const validator: Role = {
  name: 'validator',
  states: {
    started: 'election.starting',
    electing: 'election.electing',
    'following the leader': 'election.following',
    'beacon received': 'epoch.calibration.measuring',
    'in sync': 'epoch.clock.synchronized',
    'accepting neighbouring epochs': 'epoch.counter.ticking',
    'leader timed out': 'election.checking',
    're-electing': 'election.electing',
    'beacons lost': 'epoch.clock.progressing',
    'in holdover': 'resync.progressing',
    'holdover expired': 'resync.resyncing',
    'requesting the time': 'epoch.calibration.measuring',
  },
  arrows: {
    'started → electing': 'election, starting.polling: poll done [isColdStart] → electing',
    'electing → following the leader': 'election, electing: leader.seen [isNewerLeader] → following',
    'following the leader → beacon received': 'epoch, calibration.idle: beacon.unconfirmed → calibration.measuring',
    'beacon received → in sync': 'epoch, clock.unsynchronized: timeReply.received [isNewerBeacon] → clock.synchronized',
    'in sync → accepting neighbouring epochs': 'epoch, counter.waiting: timeReply.received → counter.ticking',
    'following the leader → leader timed out':
      'election, following.heartbeat.monitoring: after electionTimeout → checking',
    'leader timed out → re-electing': 'election, checking: poll done → electing',
    're-electing → in sync': 'epoch, clock.synchronized: beacon.accepted [isNewerBeacon] → clock.synchronized',
    'beacons lost → in holdover': 'resync, synchronized: time.lost → progressing',
    'in holdover → holdover expired': 'resync, progressing: time.lost [isHoldoverExpired] → resyncing',
    'holdover expired → requesting the time': 'epoch, calibration.idle: resync.requested → calibration.measuring',
  },
};

const device: Role = {
  name: 'device',
  states: {
    started: 'membership.verifying',
    'waiting for beacons': 'epoch.calibration.idle',
    'in sync': 'epoch.clock.synchronized',
    running: 'resync.synchronized',
    'beacons lost': 'epoch.clock.progressing',
    'in holdover': 'resync.progressing',
    resynchronising: 'resync.resyncing',
  },
  arrows: {
    'started → waiting for beacons': 'membership, verifying: verification done → confirmed',
    'waiting for beacons → in sync':
      'epoch, clock.unsynchronized: timeReply.received [isNewerBeacon] → clock.synchronized',
    'in sync → running': 'resync, listening: time.known → synchronized',
    'waiting for beacons → beacons lost': 'epoch, clock.synchronized: after beaconTimeout → clock.progressing',
    'beacons lost → in holdover': 'resync, synchronized: time.lost → progressing',
    'in holdover → resynchronising': 'resync, progressing: time.lost [isHoldoverExpired] → resyncing',
    'resynchronising → in sync': 'resync, resyncing: time.known → synchronized',
  },
};

export const roles: readonly Role[] = [leader, validator, device];

const roleSection = ({ name, states, arrows }: Role): readonly string[] => {
  const names = Object.keys(states);
  const diagramId = (state: string): string => `${name}_${names.indexOf(state)}`;
  return [
    `### A ${name}`,
    '',
    '```mermaid',
    'stateDiagram-v2',
    `  [*] --> ${name}_0`,
    ...names.map((state) => `  state "${state}" as ${diagramId(state)}`),
    ...Object.keys(arrows).map((transition) => `  ${transition.split(' → ').map(diagramId).join(' --> ')}`),
    '```',
    '',
    '| State or transition | Implementation |',
    '|---|---|',
    ...Object.entries(states).map(([state, implementation]) => `| ${state} | \`${implementation}\` |`),
    ...Object.entries(arrows).map(
      ([arrow, implementation]) => `| ${arrow} | ${implementation.replace(', ', ': `')}\` |`,
    ),
    '',
  ];
};

/** The last part of docs/machines.md. */
export const rolesSection = (): string =>
  [
    '## Roles',
    '',
    'These diagrams summarise the life cycle of the leader, a validator and a device. Each role combines several statecharts.',
    'The tables map each state and transition to the statechart that implements it.',
    '',
    ...roles.flatMap(roleSection),
  ].join('\n');
