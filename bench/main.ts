/**
 * `npm run -s bench -- <name> [--json]` runs a benchmark and prints its report. It exits with 0 even if a limit is
 * missed. `--against <checkout> [--pairs <count>]` also compares it with a release.
 */
import { runPairs, withReleaseLimits } from './release.ts';
import { type Bench, BenchError, parseCountOption, renderReport } from './report.ts';

const benchLoaders: Readonly<Record<string, () => Promise<Bench>>> = {
  actors: async () => (await import('./actors/bench.ts')).actorsBench,
  bus: async () => (await import('./bus/bench.ts')).busBench,
  delivery: async () => (await import('./delivery/bench.ts')).deliveryBench,
  efficiency: async () => (await import('./efficiency/bench.ts')).efficiencyBench,
  failover: async () => (await import('./cluster/failover.ts')).failoverBench,
  hardware: async () => (await import('./hardware/bench.ts')).hardwareBench,
  inspect: async () => (await import('./inspect/bench.ts')).inspectBench,
  identity: async () => (await import('./identity/bench.ts')).identityBench,
  keyed: async () => (await import('./keyed/bench.ts')).keyedBench,
  membership: async () => (await import('./cluster/membership.ts')).membershipBench,
  pool: async () => (await import('./pool/bench.ts')).poolBench,
  presence: async () => (await import('./cluster/presence.ts')).presenceBench,
  ledger: async () => (await import('./ledger/bench.ts')).ledgerBench,
  replication: async () => (await import('./replication/bench.ts')).replicationBench,
  revocation: async () => (await import('./cluster/revocation.ts')).revocationBench,
  scale: async () => (await import('./cluster/scale.ts')).scaleBench,
  sim: async () => (await import('./simulation/bench.ts')).simBench,
  skew: async () => (await import('./cluster/skew.ts')).skewBench,
  traffic: async () => (await import('./traffic/bench.ts')).trafficBench,
  idle: async () => (await import('./cluster/idle.ts')).idleBench,
  wear: async () => (await import('./cluster/wear.ts')).wearBench,
};

const usageExitCode = 2;
const failureExitCode = 1;

const pairCountDefault = 3;

/** Removes an option and its value from the arguments, and returns both. */
const takeOption = (args: string[], option: string): readonly string[] =>
  args.includes(option) ? args.splice(args.indexOf(option), 2) : [];

const main = async (argv: readonly string[]): Promise<number> => {
  const [name = '', ...benchArgs] = argv.filter((arg) => arg !== '--json');
  const load = Object.hasOwn(benchLoaders, name) ? benchLoaders[name] : undefined;
  if (load === undefined) {
    process.stderr.write(`usage: npm run -s bench -- <${Object.keys(benchLoaders).join('|')}> [--json]\n`);
    return usageExitCode;
  }
  try {
    const bench = await load();
    const [against, checkout = ''] = takeOption(benchArgs, '--against');
    if (against !== undefined && checkout === '') throw new BenchError('--against: expected a directory');
    const pairCount = parseCountOption(takeOption(benchArgs, '--pairs'), '--pairs', pairCountDefault);
    const run = () => bench.run(benchArgs, (line) => process.stderr.write(`${line}\n`));
    const pairs = against === undefined ? [] : await runPairs(checkout, [name, ...benchArgs], pairCount, run);
    const report = withReleaseLimits(pairs.at(-1)?.current ?? (await run()), pairs);
    process.stdout.write(argv.includes('--json') ? `${JSON.stringify(report)}\n` : renderReport(report));
    return 0;
  } catch (error) {
    const isExpectedError = error instanceof BenchError || (error instanceof Error && 'code' in error);
    process.stderr.write(
      `bench ${name}: ${isExpectedError ? error.message : String(error instanceof Error ? error.stack : error)}\n`,
    );
    return failureExitCode;
  }
};

process.exitCode = await main(process.argv.slice(2));
