/** Tests the records of running clusters, above all that nothing is deleted without proof that its process has exited. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type ClusterRecord, ClusterRecords, stateDirectory, temporaryPrefix } from '../../cluster/clusterRecords.ts';
import { temporaryDirectory } from '../support/temporary.ts';

let env: Record<string, string>;
let record: ClusterRecord;
/** The records as the `up` process sees them. */
let owner: ClusterRecords;

beforeEach(() => {
  env = { XDG_STATE_HOME: temporaryDirectory() };
  const dir = mkdtempSync(join(realpathSync(tmpdir()), temporaryPrefix));
  record = { dir, nats: 'nats://127.0.0.1:4222', console: null, health: null, pid: process.pid, temporary: true };
  owner = new ClusterRecords(env, () => 'found');
  onTestFinished(() => {
    owner.release(dir, process.pid);
    rmSync(dir, { recursive: true, force: true });
  });
});

const viewWhereProcessIs = (state: 'found' | 'absent' | 'hidden') => new ClusterRecords(env, () => state);
const stateFiles = (): readonly string[] => readdirSync(stateDirectory(env)).sort();
const recordFile = (): string => join(stateDirectory(env), stateFiles()[0] ?? '');
const lockFile = (): string => recordFile().replace('.json', '.running');

/** Leaves the files behind that an `up` leaves after SIGKILL. */
const leaveKilledRecord = (changes: object = {}): void => {
  const killedRecord = { ...record, ...changes };
  owner.claim(killedRecord);
  const paths = { json: recordFile(), lock: lockFile() };
  const stored = JSON.parse(readFileSync(paths.json, 'utf8'));
  owner.release(killedRecord.dir, record.pid);
  writeFileSync(paths.json, JSON.stringify({ ...stored, ...changes }));
  writeFileSync(paths.lock, '');
};

it('a record is listed as running once it has a server, and only its own process can remove it', () => {
  owner.claim({ ...record, nats: null });
  expect(owner.running()).toEqual([]);
  expect(owner.live()).toHaveLength(1);
  owner.update(record);
  owner.release(record.dir, 1);
  expect(owner.running()).toMatchObject([record]);
  owner.release(record.dir, record.pid);
  expect(stateFiles()).toEqual([]);
});

describe.each(['absent', 'hidden'] as const)('where its process is %s', (state) => {
  it('a running cluster is listed, kept and not started again', () => {
    owner.claim(record);
    const view = viewWhereProcessIs(state);
    view.removeAbandoned();
    expect(view.live()).toMatchObject([record]);
    expect(existsSync(record.dir)).toBe(true);
    expect(() => view.claim({ ...record, pid: 1 })).toThrow(`(process ${record.pid})`);
  });

  it('a killed cluster is not listed, and is deleted only on request', () => {
    leaveKilledRecord();
    const view = viewWhereProcessIs(state);
    expect(view.live()).toEqual([]);
    expect(stateFiles()).toHaveLength(2);
    expect(existsSync(record.dir)).toBe(true);
    view.removeAbandoned();
    expect(stateFiles()).toEqual([]);
    expect(existsSync(record.dir)).toBe(false);
  });

  it.each([
    ['an earlier release wrote its record', () => leaveKilledRecord({ hasLock: undefined })],
    [
      'its lock file was deleted',
      () => {
        owner.claim(record);
        rmSync(lockFile());
      },
    ],
  ])('a cluster is kept if %s', (_situation, prepare) => {
    prepare();
    const view = viewWhereProcessIs(state);
    view.removeAbandoned();
    expect(existsSync(record.dir)).toBe(true);
    expect(view.live()).toHaveLength(state === 'hidden' ? 1 : 0);
  });
});

it('a PID from another namespace gets no signal', () => {
  owner.claim(record);
  const [stored = record] = owner.live();
  expect(viewWhereProcessIs('absent').canSignal(stored)).toBe(false);
  expect(viewWhereProcessIs('found').canSignal(stored)).toBe(true);
});

it('a running cluster of an earlier release is not started again', () => {
  leaveKilledRecord({ hasLock: undefined });
  expect(() => viewWhereProcessIs('found').claim(record)).toThrow('already up');
});

it('a killed cluster can be started again in its directory', () => {
  leaveKilledRecord();
  owner.removeAbandoned(record.dir);
  owner.claim(record);
  expect(existsSync(record.dir)).toBe(true);
});

it('a directory that up did not create is never deleted', () => {
  const precious = temporaryDirectory();
  leaveKilledRecord({ dir: precious });
  viewWhereProcessIs('absent').removeAbandoned();
  expect(existsSync(precious)).toBe(true);
});

it.each(['{"dir":', '{"dir":"/a","nats":null,"pid":0}'])('the damaged record %s does not block a claim', (text) => {
  leaveKilledRecord();
  writeFileSync(recordFile(), text);
  expect(owner.live()).toEqual([]);
  owner.claim(record);
  expect(owner.live()).toMatchObject([record]);
});

it("another process's lock is held until that process is killed", { tags: 'slow' }, async () => {
  const module = new URL('../../dist/cluster/clusterRecords.js', import.meta.url).href;
  const program = `
    const { ClusterRecords } = await import(${JSON.stringify(module)});
    globalThis.records = new ClusterRecords(${JSON.stringify(env)});
    records.claim(${JSON.stringify(record)});
    gc();
    console.log('claimed');
    process.stdin.resume();`;
  const child = spawn(process.execPath, ['--expose-gc', '--input-type=module', '--eval', program]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  const view = viewWhereProcessIs('absent');
  view.removeAbandoned();
  expect(view.live()).toHaveLength(1);
  child.kill('SIGKILL');
  await once(child, 'exit');
  view.removeAbandoned();
  expect(existsSync(record.dir)).toBe(false);
});
