/**
 * Stores the most recent runs of each inspected application on disk, so that a failed run survives a restart of the
 * application or the web UI server. Credentials and secrets are redacted.
 */
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { programEnvelopeSchema, programExitSchema, programSchema } from '../../protocol/programs/reports.ts';
import { definitionDepthMax, toPlainData } from '../../runtime/observability/plain.ts';

/** The number of runs stored per application. */
export const runsMax = 10;
/** Limits on the total number of files, and on the characters read at startup. */
const filesMax = 100;
const readCharactersMax = 16_000_000;
/** The size limit for the steps of one run. The newest steps are kept. */
const runCharactersMax = 2_000_000;
const formatVersion = 1;

const storedRunSchema = z.object({
  v: z.literal(formatVersion),
  /** The run's id, and the name of its application. */
  program: programSchema,
  endedAtMs: z.number(),
  /** The exit code and the last uncaught error, if the application has reported them. */
  end: programExitSchema.optional(),
  /** Whether the application was still running when the web UI server stopped. */
  isCutOff: z.boolean().optional(),
  /** The statecharts of the run's machines. */
  definitions: z.record(z.string(), z.unknown()),
  /** Each actor's final state. */
  actors: z.array(programEnvelopeSchema),
  /** The steps of all actors, oldest first. */
  steps: z.array(programEnvelopeSchema),
});
export type StoredRun = Omit<z.infer<typeof storedRunSchema>, 'v'>;

/** File names are `<application>-<end time>-<run>.json`, so that old files can be pruned without reading them. */
const fileNamePattern = /^([0-9a-f]{12})-(\d+)-([0-9a-f]{16})\.json$/;

const digest = (text: string, length: number): string => toHex(sha256(utf8(text))).slice(0, length);

export class RunStore {
  readonly #folder: string;
  /** This promise chain serialises the writes. */
  #writeQueue: Promise<void> = Promise.resolve();

  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Yields the stored runs, newest first. Unreadable files are skipped, because another version may have written them.
   */
  async *read(): AsyncGenerator<StoredRun> {
    let remainingCharacters = readCharactersMax;
    for (const name of (await this.#listRunFiles()).toReversed()) {
      const text = await readFile(join(this.#folder, name), 'utf8').catch(() => '');
      remainingCharacters -= text.length;
      if (remainingCharacters < 0) return;
      const { data } = storedRunSchema.safeParse(tryParseJson(text));
      if (data !== undefined) yield data;
    }
  }

  /**
   * Stores a run, replacing any earlier copy. This is best effort: on a full or read-only disk, the run is not stored.
   */
  save(run: StoredRun): void {
    const { program, endedAtMs } = run;
    const applicationHash = digest(JSON.stringify([program.runtime, program.name]), 12);
    const name = `${applicationHash}-${Math.round(endedAtMs)}-${digest(program.id, 16)}.json`;
    const text = JSON.stringify({ v: formatVersion, ...redactRun(run) });
    this.#writeQueue = this.#writeQueue.then(() => this.#write(name, text)).catch(() => {});
  }

  /** Resolves when all pending writes have finished. */
  close(): Promise<void> {
    return this.#writeQueue;
  }

  async #write(name: string, text: string): Promise<void> {
    const file = join(this.#folder, name);
    await mkdir(this.#folder, { recursive: true, mode: 0o700 });
    await writeFile(`${file}.new`, text, { mode: 0o600 });
    await rename(`${file}.new`, file);
    await this.#pruneAfterWriting(name);
  }

  /** Deletes earlier copies of the run in this file, and the oldest files of its application and of all together. */
  async #pruneAfterWriting(name: string): Promise<void> {
    const names = await this.#listRunFiles();
    const [, applicationHash, , runHash] = fileNamePattern.exec(name) ?? [];
    const earlierCopies = names.filter(
      (fileName) => fileName !== name && fileNamePattern.exec(fileName)?.[3] === runHash,
    );
    const surplusFiles = names
      .filter(
        (fileName) => fileNamePattern.exec(fileName)?.[1] === applicationHash && !earlierCopies.includes(fileName),
      )
      .slice(0, -runsMax);
    for (const fileName of new Set([...earlierCopies, ...surplusFiles, ...names.slice(0, -filesMax)]))
      await rm(join(this.#folder, fileName));
  }

  /** Lists the run files by end time, oldest first. */
  async #listRunFiles(): Promise<readonly string[]> {
    // The folder does not exist until the first run is saved.
    const names = await readdir(this.#folder).catch(() => []);
    const parseEndTime = (name: string): number => Number(fileNamePattern.exec(name)?.[2]);
    return names.filter((name) => fileNamePattern.test(name)).sort((a, b) => parseEndTime(a) - parseEndTime(b));
  }
}

const tryParseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    // The caller skips a damaged file.
    return undefined;
  }
};

// ── Redaction ───────────────────────────────────────────────────────────────

type Envelope = StoredRun['steps'][number];

const redactRun = ({ actors, definitions, end, steps, ...run }: StoredRun): StoredRun => {
  let remainingCharacters = runCharactersMax;
  const newestSteps: Envelope[] = [];
  for (const step of steps.toReversed()) {
    const redactedStep = redactEnvelope(step);
    remainingCharacters -= JSON.stringify(redactedStep).length;
    if (remainingCharacters < 0) break;
    newestSteps.push(redactedStep);
  }
  return {
    ...run,
    end: redact(end) as StoredRun['end'],
    definitions: redact(definitions, { isDefinition: true }) as StoredRun['definitions'],
    actors: actors.map(redactEnvelope),
    steps: newestSteps.reverse(),
  };
};

/**
 * Redacts secrets, which are recognised by field name. The state value is exempt, because a state may also be called
 * `password`.
 */
const redactEnvelope = ({ event, snapshot, ...envelope }: Envelope): Envelope => {
  if (snapshot === undefined) return { ...envelope, event: redact(event) as Envelope['event'] };
  const { value, ...data } = snapshot;
  return {
    ...envelope,
    event: redact(event) as Envelope['event'],
    snapshot: { ...(redact(data) as typeof data), value },
  };
};

const redact = (value: unknown, { isDefinition = false } = {}): unknown =>
  toPlainData(value, { depthMax: definitionDepthMax, isDefinition });
