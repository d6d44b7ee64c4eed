/**
 * A multi-process workload for fault tests. The processes write letters (jobs with an ID), and add numbers to a book (a
 * singleton) and to pages (keyed actors). They reach their server through a fault-injecting relay. Afterwards, `judge`
 * reports every violated guarantee.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { createSystem, defineSupervisor, keyed } from '../../../dist/index.js';
import { createClock } from '../../../runtime/clock/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { page } from '../durable/officeActors.mjs';
import { startJetStream } from '../servers/jetStreamServer.ts';
import { type CleanupHook, temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';
import { Acknowledgements, type OfficeReport } from './answers.ts';
import type { EndFault } from './lift.ts';
import { freeze } from './processes.ts';
import { relayTo } from './relay.ts';

const program = fileURLToPath(new URL('../durable/office.mjs', import.meta.url));
const clock = createClock();

const retryMs = 500;
const retryBatchSize = 100;
/** The server's store is small, so that a test can fill it. */
const storeMb = 40;
const pageCount = 100;
/** After this many process deaths, a job is treated as a poison message. */
const poisonThreshold = 3;
const pageKey = (number: number): string => `page ${number % pageCount}`;

/** Runs processes and restarts them whenever they exit, as a service manager would. */
const runPrograms = async (count: number, args: readonly string[], onReport: (report: OfficeReport) => void) => {
  const running: ChildProcess[] = [];
  let deaths = 0;
  let isOver = false;
  const open = async (index: number, nodeArgs: readonly string[] = []): Promise<void> => {
    const office = fork(program, [`office-${index}`, ...args], { execArgv: [...nodeArgs] });
    running[index] = office;
    office.on('message', onReport).once('exit', () => {
      if (!isOver && running[index] === office) void open(index);
    });
    await new Promise((resolve) => void office.once('message', resolve).once('exit', resolve));
  };
  await Promise.all(Array.from({ length: count }, (_, index) => open(index)));
  return {
    /** Kills a process and restarts it, optionally with Node.js arguments. */
    restart: (index: number, nodeArgs?: readonly string[]): Promise<void> => {
      deaths++;
      running[index]?.removeAllListeners('exit').kill('SIGKILL');
      return open(index, nodeArgs);
    },
    deaths: (): number => deaths,
    freeze: (index: number): EndFault => freeze(running[index]?.pid),
    /** Sends a command to the process selected by `number`. */
    tell: (number: number, command: object): void => {
      const office = running[number % count];
      if (office?.connected) office.send(command, () => {});
    },
    close: (): void => {
      isOver = true;
      for (const office of running) office.kill('SIGKILL');
    },
  };
};

/**
 * Starts the server, relay and processes.
 * @param registerCleanup pass `afterAll` to share them among all tests in a file
 */
export const openOffices = async (count: number, registerCleanup: CleanupHook = onTestFinished) => {
  const directory = temporaryDirectory(registerCleanup);
  const server = await startJetStream(directory, storeMb);
  const relay = await relayTo(server.url);
  const file = join(directory, 'begun');
  writeFileSync(file, '');
  const answers = new Acknowledgements();
  let sent = 0;
  const onReport = (report: OfficeReport): void => {
    const letter = answers.hear(report);
    if (letter !== undefined) void delay(clock, retryMs).then(() => tell(sent, { letter: { number: letter } }));
  };
  const { close, deaths, freeze, restart, tell } = await runPrograms(count, [relay.url, file], onReport);
  const children = [keyed(page, { runsHere: false })];
  const tree = defineSupervisor({ name: 'visitor', strategy: 'one_for_one', children });
  const system = await createSystem({
    tree,
    name: 'visitor',
    namespace: '',
    nats: { servers: relay.url, whenAway: 'wait' },
  });
  registerCleanup(async () => {
    await system.stop();
    close();
    await relay.close();
    await server.down('SIGKILL');
  });

  /** Resubmits every letter. Those that already had a result must return the same result. */
  const resubmitAll = async (): Promise<void> => {
    answers.lettersNow.clear();
    for (let number = 1; number <= sent; number++) {
      tell(number, { letter: { number } });
      if (number % retryBatchSize === 0) await delay(clock, retryMs);
    }
    await until('each letter has a result', () => answers.lettersNow.size === sent || undefined).catch((error) => {
      const numbers = Array.from({ length: sent }, (_, i) => i + 1);
      const missing = numbers.filter((number) => !answers.lettersNow.has(number));
      const reasons = missing.map((number) => `${number}: ${answers.errors.get(number) ?? 'no answer'}`);
      throw new Error(`${missing.length} of ${sent} letters have no result: ${reasons.slice(0, 9)}`, { cause: error });
    });
  };
  const readNumbers = async (key: string): Promise<readonly number[]> =>
    (await until(`${key} answers`, () => system.actor(page, key).snapshot())).context.numbers;
  /** Barriers are stored like other numbers, so each must be unique. */
  let lastBarrier = 0;
  const requestBook = (): void => {
    answers.book = undefined;
    tell(0, { barrier: --lastBarrier });
  };
  /** A send that was still queued may be acknowledged during a read, in which case the read is repeated. */
  const readSettled = async (): Promise<{ pages: (readonly number[])[]; inBook: readonly number[] }> => {
    const acknowledged = (): number => answers.stored.book.size + answers.stored.page.size;
    const before = acknowledged();
    requestBook();
    const pages = await Promise.all(Array.from({ length: pageCount }, (_, number) => readNumbers(pageKey(number))));
    const bookNumbers = await until('the book', () => {
      if (answers.book === null) requestBook();
      return answers.book ?? undefined;
    });
    return acknowledged() === before ? { pages, inBook: bookNumbers } : readSettled();
  };

  return {
    relay,
    server,
    /** The server's data directory. */
    directory,
    system,
    restart,
    freeze,
    /** Submits letters and numbers to the processes in turn, until `trouble` finishes. */
    workDuring: async (trouble: () => Promise<unknown>, everyMs = 50): Promise<void> => {
      let isEnding = false;
      const ended = trouble().finally(() => {
        isEnding = true;
      });
      for (; !isEnding; await delay(clock, everyMs)) {
        sent++;
        tell(sent, { letter: { number: sent }, number: sent, pageOf: pageKey(sent) });
      }
      await ended;
    },
    /** Resolves when `more` further operations of each kind have been acknowledged. */
    haveWorked: async (more: number): Promise<void> => {
      const targetCount = answers.count + more;
      await until('more acknowledgements', () => answers.count >= targetCount || undefined);
    },
    /** Returns the operation counts and every violated guarantee. */
    judge: async () => {
      const before = answers.letters.size;
      await resubmitAll();
      const { pages, inBook: bookNumbers } = await readSettled();
      const jobStarts = readFileSync(file, 'utf8')
        .trimEnd()
        .split('\n')
        .map((line) => line.split(' ').map(Number) as [number, number]);
      const { givenUp, stored } = answers;
      return {
        counts: {
          sent,
          letters: before,
          begun: jobStarts.length,
          givenUp: givenUp.length,
          inBook: stored.book.size,
          onPages: stored.page.size,
        },
        faults: [
          ...answers.faultsOfLetters(jobStarts),
          ...(deaths() < poisonThreshold ? givenUp.map((number) => `letter ${number} was given up`) : []),
          ...answers.faultsOf('book', bookNumbers),
          ...answers.faultsOf('page', pages.flat()),
        ],
      };
    },
  };
};
