/** Checks that docs/limits.md matches the limits in the code. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { requestsPerWindowMax } from '../../actors/delivery/signers.ts';
import { offlineMessagesMax } from '../../bus/core.ts';
import { askTimeoutMaxMs } from '../../bus/requester.ts';
import { requestsInFlightMax } from '../../bus/responder.ts';
import { fleetBytesMax } from '../../cli/commands/membership/fleetFile.ts';
import { manifest } from '../../cli/manifest.ts';
import { clusterFileBytesMax } from '../../cluster/files/read.ts';
import { lineBytesMax } from '../../cluster/logs/lineReader.ts';
import { captureRecordBytesMax } from '../../hardware/csi/scanner.ts';
import { secretBytesMax, sharesMax } from '../../protocol/delivery/limits.ts';
import { payloadBytesMax } from '../../protocol/ledger/block.ts';
import { membersMax, revokedKeysMax } from '../../protocol/membership/types.ts';
import { beaconBytesMax, rankMax } from '../../protocol/messages.ts';
import { captureMsMax } from '../../protocol/radio/limits.ts';
import { serviceBodyBytesMax } from '../../protocol/service/methods.ts';
import { deadLettersMax } from '../../protocol/supervisor/withoutSchemas.ts';
import { revocationsMax } from '../../protocol/tokens/mats.ts';
import { valueBytesMax } from '../../storage/entries.ts';

const page = readFileSync(new URL('../../docs/limits.md', import.meta.url), 'utf8');
const init = manifest.find(({ name }) => name === 'init');
const maximumOf = (option: string): number => {
  const value = init?.options?.find(({ name }) => name === option)?.value;
  return value?.kind === 'count' ? value.max : Number.NaN;
};

const plain = (value: number): string => value.toLocaleString('en');
const kib = (bytes: number): string =>
  bytes < 2 ** 20 ? `${bytes / 2 ** 10} KiB` : `${Math.floor(bytes / 2 ** 20)} MiB`;
const seconds = (ms: number): string => `${ms / 1_000} s`;

it.each([
  ['Members', plain(membersMax)],
  ['Validators', plain(rankMax)],
  ['Validators', plain(maximumOf('validators'))],
  ['Devices created by `init`', plain(maximumOf('devices'))],
  ['Revoked keys', plain(revokedKeysMax)],
  ['Revoked tokens', plain(revocationsMax)],
  ['Request timeout', seconds(askTimeoutMaxMs)],
  ['Concurrent requests per node', plain(requestsInFlightMax)],
  ['Beacon size', `${plain(beaconBytesMax)} bytes`],
  ['Messages buffered while disconnected', plain(offlineMessagesMax)],
  ['Dead letters in memory', plain(deadLettersMax)],
  ["Value in a node's store", kib(valueBytesMax)],
  ['Shared secret size', kib(secretBytesMax)],
  ['Shares per secret', plain(sharesMax)],
  ['Requests per minute from one delivery client', plain(requestsPerWindowMax)],
  ['Ledger block size', kib(payloadBytesMax)],
  ['Request body for the local HTTP API', kib(serviceBodyBytesMax)],
  ['Duration of `hardware --listen`', seconds(captureMsMax)],
  ['Capture record', kib(captureRecordBytesMax)],
  ['Log line', kib(lineBytesMax)],
  ['Input file or standard input', kib(clusterFileBytesMax)],
  ['Device list for `enrol`', kib(fleetBytesMax)],
])('%s: at most %s', (what, limit) => expect(page).toMatch(new RegExp(`^\\| ${what} \\| ${limit}\\b`, 'm')));
