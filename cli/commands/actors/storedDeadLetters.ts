/**
 * `isochron dead-letters <id> --kept` lists, edits, resends and discards the failed events of keyed actors and jobs.
 */

import { type ActorAddress, type Connection, requestForActor } from '../../../cluster/actorRouting.ts';
import { callerName, connectTarget } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { resolveKeyedAddress, resolveUnambiguousKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { checkLaneFilter, laneRequestOptions } from '../../../protocol/supervisor/lanes.ts';
import {
  type LetterPage,
  type ListedLetter,
  listAllLetters,
  type ResendRequest,
  type ResentLetter,
  resendLetters,
  resendOptions,
  resendSummary,
} from '../../../protocol/supervisor/letterBatches.ts';
import { resendText } from '../../../protocol/supervisor/reportText.ts';
import { letterBatchSize } from '../../../protocol/supervisor/withoutSchemas.ts';
import { inParallel } from '../../../storage/distributed/readAll.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { distinctStackLines, eventJson, withoutStackTrace } from '../../render/stackTraces.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { formatCount, plain } from '../../render/text.ts';
import { timeText } from '../../times.ts';
import { readJsonObject } from './send.ts';

export const run = async (context: Context, args: Arguments<'dead-letters'>): Promise<ExitCode> => {
  const text = args.id;
  if (text === undefined) throw new UsageError('specify a keyed actor or job pool, such as order');
  const { resend, discard, data, key, lane } = args;
  if (resend !== undefined && discard !== undefined) throw new UsageError('--resend and --discard cannot be combined');
  if (data !== undefined && resend === undefined) throw new UsageError('--data can only be used with --resend');
  const event = data === undefined ? undefined : await readJsonObject(context, data);
  const connection = await connectTarget(context);
  const address =
    discard === undefined
      ? await resolveKeyedAddress(connection, text, context.output)
      : await resolveUnambiguousKeyedAddress(connection, text);
  const client = new DeadLetterClient(connection, address, { key, lane });
  const selection = resend ?? discard;
  if (selection === undefined) return printPage(context, await client.fetchPage(0, args.limit));
  const numbers = selection === 'all' ? await client.listNumbers() : [parseDeadLetterNumber(selection)];
  if (selection !== 'all') await client.checkFilter(parseDeadLetterNumber(selection));
  // A dead letter that the user has named by its number must exist.
  const letters = { numbers, onError: selection === 'all' ? ignoreIfRemoved : undefined };
  return discard === undefined ? resendAll(context, client, letters, event) : discardAll(context, client, letters);
};

const parseDeadLetterNumber = (text: string): number => {
  if (!/^\d{1,15}$/.test(text)) throw new UsageError(`expected a dead letter number or all, got '${text}'`);
  return Number(text);
};

type LetterFilter = Pick<Arguments<'dead-letters'>, 'key' | 'lane'>;

class DeadLetterClient {
  readonly #connection: Connection;
  readonly #address: ActorAddress;
  readonly #filter: LetterFilter;

  constructor(connection: Connection, address: ActorAddress, filter: LetterFilter) {
    this.#connection = connection;
    this.#address = address;
    this.#filter = filter;
  }

  async fetchPage(after: number, limit: number): Promise<LetterPage> {
    const request = { id: this.#address.id, ...this.#filter, after, limit };
    const page = await requestForActor(this.#connection, this.#address, 'actor.letters', request, laneRequestOptions);
    return checkLaneFilter(request, page);
  }

  async listNumbers(): Promise<readonly number[]> {
    return (await listAllLetters((after, limit) => this.fetchPage(after, limit))).map(({ number }) => number);
  }

  /** A mistyped number must not select a letter that `--key` or `--lane` excludes. */
  async checkFilter(number: number): Promise<void> {
    const { key, lane } = this.#filter;
    if (key === undefined && lane === undefined) return;
    const owner = lane === undefined ? `the key '${key}'` : `the lane '${lane}'`;
    const [letter] = (await this.fetchPage(Math.max(0, number - 1), 1)).letters;
    if (letter?.number !== number)
      throw new IsochronError('NOT_FOUND', 404, plain(`${owner} has no dead letter ${number}`));
  }

  resend(letters: ResendRequest, event: Readonly<Record<string, unknown>> | undefined) {
    const request = { id: this.#address.id, ...letters, event, by: callerName() };
    return requestForActor(this.#connection, this.#address, 'actor.resend', request, resendOptions);
  }

  async discard(deadLetterNumber: number): Promise<true> {
    const request = { id: this.#address.id, letter: deadLetterNumber, by: callerName() };
    await requestForActor(this.#connection, this.#address, 'actor.discard', request, resendOptions);
    return true;
  }
}

const printPage = ({ output }: Context, page: LetterPage): ExitCode => {
  output.result(page, (paint) =>
    page.letters.length === 0
      ? 'no stored dead letters'
      : [
          ...tableLines(columns, page.letters, output),
          ...distinctStackLines(page.letters, ({ number }) => `#${number}`, paint, output.width),
        ].join('\n'),
  );
  const omittedCount = page.total - page.letters.length;
  if (!output.json && omittedCount > 0)
    output.message(`showing ${formatCount(page.letters.length, 'dead letter')} of ${page.total}`);
  return exitCodes.ok;
};

const columns: readonly TableColumn<ListedLetter>[] = [
  { title: 'NUMBER', text: ({ number }) => String(number), align: 'right' },
  { title: 'TIME', text: ({ atMs }) => timeText(atMs), dropPriority: 1 },
  { title: 'KEY', text: ({ key }) => plain(key), minWidth: 8 },
  { title: 'REASON', text: ({ reason }) => plain(reason), colour: () => 'yellow' },
  { title: 'EVENT', text: ({ event }) => plain(eventJson(event)), minWidth: 12 },
  { title: 'ERROR', text: ({ error = '' }) => plain(withoutStackTrace(error)), minWidth: 12 },
];

interface SelectedLetters {
  readonly numbers: readonly number[];
  readonly onError: typeof ignoreIfRemoved | undefined;
}

/** Ignores a dead letter that another operator has removed in the meantime. */
const ignoreIfRemoved = (error: unknown): undefined => {
  if (!(error instanceof IsochronError && error.code === 'NOT_FOUND')) throw error;
};

const resendAll = async (
  { output, clock }: Context,
  client: DeadLetterClient,
  { numbers, onError }: SelectedLetters,
  event: Readonly<Record<string, unknown>> | undefined,
): Promise<ExitCode> => {
  const resend = (request: ResendRequest) => client.resend(request, event).catch(onError);
  const letters: ResentLetter[] = [];
  for await (const letter of resendLetters(numbers, resend, () => clock.elapsed())) {
    letters.push(letter);
    if (letter.outcome !== 'handled') output.message(resentLine(letter));
  }
  const handled = letters.filter(({ outcome }) => outcome === 'handled');
  const left = letters.length - handled.length;
  output.result({ handled: handled.length, left, letters }, () =>
    [...handled.map(resentLine), resendSummary(letters)].join('\n'),
  );
  const hasFailedAgain = letters.some(({ rerun }) => rerun?.status === 'failed');
  return left === 0 && !hasFailedAgain ? exitCodes.ok : exitCodes.failure;
};

const resentLine = (letter: ResentLetter): string => {
  const status = {
    handled: '',
    refused: ' was refused, and is still stored unchanged',
    failed: ' is still stored',
    unknown: ' is still stored',
  };
  return `dead letter ${letter.number}${status[letter.outcome]}: ${plain(withoutStackTrace(resendText(letter)))}`;
};

const discardAll = async (
  { output }: Context,
  client: DeadLetterClient,
  { numbers, onError }: SelectedLetters,
): Promise<ExitCode> => {
  let discardedCount = 0;
  await inParallel(numbers, letterBatchSize, async (number) => {
    if (await client.discard(number).catch(onError)) discardedCount++;
  });
  output.result({ removed: discardedCount }, () => `${formatCount(discardedCount, 'dead letter')} discarded`);
  return exitCodes.ok;
};
