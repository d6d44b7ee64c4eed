/** What `isochron up` prints when its cluster is ready. */

import { describe, expect, it } from 'vitest';
import { readyLine, readyMessage } from '../../../../cli/commands/cluster/upReady.ts';
import type { LoadedCluster } from '../../../../cluster/files/readCluster.ts';
import type { RunningCluster } from '../../../../cluster/host/runningCluster.ts';
import { unpainted } from '../../../support/terminal.ts';

describe('the ready message', () => {
  const cluster = (nats: string | null) =>
    ({
      dir: '/c',
      cluster: 'lab',
      nats,
      nodes: ['validator-1', 'validator-2', 'device-1'],
    }) as unknown as RunningCluster;
  const agreement = { epoch: 7, term: 258, leader: 'validator-2' };
  const withNodes = (...configs: readonly object[]) =>
    ({ nodes: configs.map((config) => ({ dir: '/c/nodes/n', config })) }) as unknown as LoadedCluster;

  const linesOf = (nats: string | null, interactive = true, files = withNodes({})): readonly string[] =>
    readyMessage(
      cluster(nats),
      { agreement, health: 'http://127.0.0.1:9464', webUiUrl: nats && 'http://127.0.0.1:4290/0a1b/#viewer', files },
      { interactive, paint: unpainted },
      (words) => `npx isochron ${words.join(' ')} --dir /c`,
    ).split('\n');

  it('includes the token of the web UI only on a terminal', () => {
    const page =
      'Web UI: http://127.0.0.1:4290/ (for the full URL with the access token, run: npx isochron viz --dir /c)';
    expect(linesOf('nats://127.0.0.1:4222', false)).toContain(page);
    expect(linesOf('nats://127.0.0.1:4222', false).join()).not.toContain('0a1b');
  });

  it('mentions simulated radios, and synced folders unless the cluster runs in memory', () => {
    const demo = withNodes({ hardware: { source: 'sim:' }, folder: { path: '../../folders/n' } });
    const extras = (nats: string | null, files: LoadedCluster) =>
      linesOf(nats, true, files).filter((line) => /simulated|folders/.test(line));
    expect(extras('nats://127.0.0.1:4222', demo)).toEqual([
      'The radios are simulated.',
      'Synced folders: /c/folders/n',
    ]);
    expect(extras(null, demo)).toEqual(['The radios are simulated.']);
    expect(extras('nats://127.0.0.1:4222', withNodes({ hardware: { source: '/dev/ttyUSB0' } }))).toEqual([]);
  });

  it.each(['nats://127.0.0.1:4222', null])('ends with three commands (%s)', (nats) => {
    const lines = linesOf(nats);
    expect(lines[0]).toBe('Ready: 2 validators and 1 device agree on epoch 7; validator-2 leads (term 258).');
    expect(lines[1]).toBe('Cluster lab in /c; Ctrl-C stops it.');
    expect(lines[2]).toBe(`${nats === null ? 'In-memory bus' : `NATS at ${nats}`}, health at http://127.0.0.1:9464`);
    const advice = 'read-only; for control, run: npx isochron viz --dir /c --operator';
    expect(lines.includes(`Web UI: http://127.0.0.1:4290/0a1b/#viewer (${advice})`)).toBe(nats !== null);
    expect(lines.slice(-4).map((line) => /^ {2}npx isochron /.test(line))).toEqual([false, true, true, true]);
  });

  it('is a single object with --json', () => {
    expect(readyLine(cluster('nats://127.0.0.1:4222'), 'http://127.0.0.1:4290/')).toEqual({
      ready: true,
      dir: '/c',
      nats: 'nats://127.0.0.1:4222',
      console: 'http://127.0.0.1:4290/',
      nodes: ['validator-1', 'validator-2', 'device-1'],
    });
  });
});
