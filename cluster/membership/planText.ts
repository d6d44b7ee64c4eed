/** Words the steps and the advice of a plan, for the reviews of both the CLI and the web UI. */
import type { ChangePlan } from '../../protocol/membership/plan.ts';
import { validatorNamesOf } from '../../protocol/membership/types.ts';

/** Lists the consequences that the difference between the two memberships does not show. */
export const planLines = ({ needsLedgerRecovery, renewsRoutes, secrets }: ChangePlan): readonly string[] =>
  [
    secrets && secrets.threshold !== secrets.thresholdBefore && `~ the token threshold: ${secrets.threshold}`,
    secrets?.routeSecret === 'new' && '~ the route secret of the nats-servers',
    renewsRoutes && 'then: the nats-servers reconnect to each other, which can cause a leader failover',
    ...(secrets?.draining ?? []).map((name) => `then: move the stored data off ${name}`),
    needsLedgerRecovery && 'then: authorise the current validators to continue the ledger, which pauses until then',
    secrets?.formerHolders.length &&
      `then: revoke ${secrets.formerHolders.join(', ')}, and replace the route secret, the CA and all tokens`,
  ].filter((line) => typeof line === 'string');

/** A validator that is down, revoked or replaced cannot erase its shares, and no validator can confirm that it has. */
export const adviceLines = (
  { departing, fields, secrets }: ChangePlan,
  formatCommand: (words: readonly string[]) => string,
): readonly string[] => [
  ...(departing.length > 0 && secrets?.threshold === 2 && validatorNamesOf(fields).length === 2
    ? [
        `Tokens now need both validators. To let each one sign alone, run: ${formatCommand(['mat', 'redeal', '--threshold', '1'])}`,
      ]
    : []),
  ...departing.map(
    (name) => `Once the change is complete, wipe any disk that ${name} has left: it can hold secret shares.`,
  ),
];
