/**
 * Simulates a year of an application that is deployed every week. Several owners share the streams, and none of them
 * deletes enough records in its lifetime to justify a compaction by itself. The idle days are skipped.
 *
 * The invariants are that no record is lost or revived, that the stored messages stay proportional to the live records,
 * and that idle owners do not write.
 */
import { delay } from '../../../timing/waiting.ts';
import { checkpointedMs, numberedTokens } from '../durable/brokerScenario.ts';
import { memoryNetwork } from '../durable/memoryBroker.ts';
import { joinStorage } from '../durable/storageOwner.ts';

type Owner = Awaited<ReturnType<typeof joinStorage>>;

const weekMs = 7 * 86_400_000;
const recordStream = 'isochron-local-store-records-0';
const names = ['order', 'cart', 'quote'];
const permanentCount = 10;
const weeklyCount = 8;
/** The records, and the checkpoint markers and the filler. */
const liveCount = permanentCount + names.length * (weeklyCount + 1) + 1;
/** A compaction is due at three messages for each live one. Faults may postpone it by some weeks. */
const messagesMax = { settled: 3 * liveCount + weeklyCount, always: 7 * liveCount };

class Year {
  readonly violations: string[] = [];
  readonly #network: ReturnType<typeof memoryNetwork>;
  readonly #expected = names.map(() => new Map<string, string>());
  #owners: readonly Owner[] = [];
  #week = 0;

  constructor(network: ReturnType<typeof memoryNetwork>) {
    this.#network = network;
    Object.assign(network.server, { shardCount: 1, fileBytes: 2_000, acceptsBatches: network.server.happens(0.8) });
    Object.assign(network.server.faults, { latencyMs: 0, tornBatchRate: 0.1 });
  }

  #expect(isTrue: boolean, violation: string): void {
    if (!isTrue) this.violations.push(`in week ${this.#week}: ${violation}`);
  }

  async #deploy(): Promise<void> {
    const { server } = this.#network;
    const stop = async ({ placement, kill, clock }: Owner): Promise<void> => {
      if (server.happens(0.7)) await placement.close();
      kill();
      clock.halt();
    };
    await Promise.all(this.#owners.map(stop));
    server.faults.latencyMs = 0;
    server.stepClock(weekMs);
    this.#owners = await Promise.all(
      names.map((name) => joinStorage(this.#network, { name, historyMs: Number.POSITIVE_INFINITY })),
    );
  }

  #commit(definition: number, tokens: readonly string[], text: string | undefined): Promise<unknown> {
    const expected = this.#expected[definition];
    for (const token of tokens) {
      if (text === undefined) expected?.delete(token);
      else expected?.set(token, text);
    }
    return Promise.all(tokens.map((token) => this.#owners[definition]?.commit(token, text)));
  }

  async #runWeek(): Promise<void> {
    const { clock, random, server } = this.#network;
    const tokensOf = (week: number) => numberedTokens(weeklyCount, `week${week}-`);
    await Promise.all(
      names.flatMap((_, definition) => [
        this.#commit(definition, tokensOf(this.#week), 'new'),
        this.#commit(definition, tokensOf(this.#week - 1), undefined),
      ]),
    );
    await delay(clock, 4_900);
    // Each of these faults lets the deployment interrupt a checkpoint or a compaction.
    if (server.happens(0.1)) server.stalledUntilMs = server.elapsed() + 3_000;
    else if (server.happens(0.3)) server.faults.latencyMs = 60;
    await delay(clock, 1_000 + 3_000 * random.fraction());
    if (server.happens(0.1)) server.crash();
  }

  #checkGarbage(limit: number): void {
    const { messages } = this.#network.server.log(recordStream).state();
    this.#expect(messages <= limit, `${messages} messages are stored, of which ${liveCount} are live`);
  }

  async run(weeks: number): Promise<void> {
    const { clock, server } = this.#network;
    await this.#deploy();
    await this.#commit(0, numberedTokens(permanentCount), 'permanent');
    for (this.#week = 1; this.#week <= weeks; this.#week++) {
      await this.#runWeek();
      this.#checkGarbage(messagesMax.always);
      await this.#deploy();
    }
    await delay(clock, 2 * checkpointedMs);
    this.#checkGarbage(messagesMax.settled);
    const { writes } = server.disk;
    // The wait includes the rarest periodic task, which measures the server's clock every five minutes.
    await delay(clock, 310_000);
    this.#expect(server.disk.writes === writes, `idle owners wrote ${server.disk.writes - writes} messages`);
    server.crash();
    for (const [definition, { scan }] of this.#owners.entries()) {
      const found = Object.entries(await scan())
        .sort()
        .join(' ');
      this.#expect(
        found === [...(this.#expected[definition] ?? [])].sort().join(' '),
        `${names[definition]} has ${found}`,
      );
    }
  }
}

/** Returns the violated invariants. Most seeds cover only a quarter, which already has several compactions. */
export const simulateYear = async (seed: number): Promise<readonly string[]> => {
  const network = memoryNetwork(seed);
  const year = new Year(network);
  await network.settled(year.run(seed % 20 === 1 ? 52 : 13), 3_600_000);
  return year.violations;
};
