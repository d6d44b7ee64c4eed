/** The clusters in which `bench -- traffic` measures one device. */
import type { Parameters } from '../../protocol/parameters.ts';

export interface TrafficScenario {
  readonly name: string;
  readonly validators: number;
  readonly devices: number;
  readonly parameters?: Partial<Parameters>;
  readonly isRevoked?: true;
  readonly gbPerMonthMax: number;
}

/** The settings that docs/links.md recommends for metered links. */
const meteredParameters = {
  epochDurationMs: 3_600_000,
  beaconIntervalMs: 60_000,
  beaconTimeoutMs: 180_000,
  calibrationIntervalMs: 300_000,
};

export const trafficScenarios: readonly TrafficScenario[] = [
  { name: '3 members', validators: 2, devices: 1, gbPerMonthMax: 1 },
  { name: '700 members', validators: 3, devices: 697, gbPerMonthMax: 1 },
  { name: 'one-hour epochs', validators: 3, devices: 1, parameters: meteredParameters, gbPerMonthMax: 0.1 },
  { name: 'revoked', validators: 3, devices: 1, isRevoked: true, gbPerMonthMax: 0.1 },
];
