/** Tests that a real process flushes its log on exit and never crashes because of it. */
// @module-tag slow
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createCli } from '../../../support/cli.ts';
import { requireNatsServer } from '../../../support/servers/natsServer.ts';

const built = (name: string): string => fileURLToPath(new URL(`../../../../dist/runtime/${name}.js`, import.meta.url));

/** Returns the Node arguments that run `body` with `createLog`, `clock` and `args` in scope. */
const argumentsFor = (body: string, ...rest: string[]): string[] => [
  '--input-type=module',
  '-e',
  `const { createLog } = await import(process.argv[1]);
   const { createClock } = await import(process.argv[2]);
   const clock = createClock();
   const [, , , ...args] = process.argv;
   ${body}`,
  built('observability/log/log'),
  built('clock/clock'),
  ...rest,
];

const run = (body: string, ...rest: string[]) =>
  spawnSync(process.execPath, argumentsFor(body, ...rest), { encoding: 'utf8', timeout: 60_000 });

const writeMany = `for (let n = 0; n < 5000; n++) log.info('counted', { n });`;

describe('the log of a process', () => {
  it.each(['', 'process.exit(3);', 'throw new Error("broken");'])(
    'is complete when the process ends with "%s"',
    (ending) => {
      const folder = mkdtempSync(join(tmpdir(), 'isochron-log-'));
      onTestFinished(() => rmSync(folder, { recursive: true }));
      const file = join(folder, 'node.ndjson');
      run(`const log = createLog({ node: 'n', clock, destination: args[0] }); ${writeMany} ${ending}`, file);
      const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
      expect(lines).toHaveLength(5_000);
      expect(lines.map((line) => JSON.parse(line).n)).toEqual(Array.from({ length: 5_000 }, (_, n) => n));
    },
  );

  it('goes to standard output by default', () => {
    const { stdout } = run(`createLog({ node: 'n', clock }).info('hello');`);
    expect(JSON.parse(stdout)).toMatchObject({ action: 'hello', node: 'n', level: 'info' });
  });

  it('reports lost lines on a full disk without crashing the process', { tags: 'dev-full' }, () => {
    const { stdout, status } = run(`
      let lost = 0;
      const log = createLog({ node: 'n', clock, destination: '/dev/full', onError: () => { lost++; } });
      log.info('first');
      for (let looks = 0; lost === 0 && looks < 8_000; looks++) await new Promise((resolve) => setTimeout(resolve, 5));
      log.info('second');
      log.flush();
      console.log(lost > 0 ? 'alive' : 'nothing lost');
    `);
    expect([stdout, status]).toEqual(['alive\n', 0]);
  });

  it('survives a closed pipe', async () => {
    const body = `
      const onError = () => { clearInterval(timer); process.stderr.write('alive'); };
      const log = createLog({ node: 'n', clock, onError });
      log.info('ready');
      const timer = setInterval(() => log.info('tick', { text: 'x'.repeat(1000) }), 1);
    `;
    const child = spawn(process.execPath, argumentsFor(body), { stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    child.stderr.on('data', (data) => {
      output += String(data);
    });
    await once(child.stdout, 'data');
    child.stdout.destroy();
    // Wait for `close` rather than `exit`, because the last output may still be in flight.
    const [code] = await once(child, 'close');
    expect([output, code]).toEqual(['alive', 0]);
  });
});

describe('a cluster', () => {
  /** Matches the files that are meant to hold secrets. */
  const secretFiles = /(\.nk|\.key|\.token|\.share|admin-bundle\.txt|server\.json|nats\.conf|secret\.txt)$/;
  const filesIn = (root: string): readonly string[] =>
    readdirSync(root, { recursive: true, encoding: 'utf8' })
      .map((file) => join(root, file))
      .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile());

  /** Returns the secrets in such a file. */
  const secretsIn = (file: string): readonly (string | Buffer)[] => {
    const bytes = readFileSync(file);
    const text = bytes.toString().trim();
    if (file.endsWith('mat.share')) return [bytes];
    if (file.endsWith('nats.conf')) return [];
    if (file.endsWith('server.json')) return [JSON.parse(text).routes.secret];
    if (text.startsWith('{')) return [JSON.parse(text).secret_key];
    return [text, ...(/^[0-9a-f]{64}$/.test(text) ? [Buffer.from(text, 'hex')] : [])];
  };

  it('leaks no secret into other files or into command output', async () => {
    requireNatsServer();
    const cli = createCli();
    const output: string[] = [];
    const run = async (line: string): Promise<string> => {
      const { code, stdout, stderr } = await cli.call(...line.split(' '), '--dir', 'lab', '--yes');
      if (code !== 0) throw new Error(stderr);
      output.push(stdout, stderr);
      return stdout;
    };
    await cli.call('init', 'lab', '--validators', '2', '--devices', '1');
    const running = cli.start(['up', 'lab', '--json']);
    await running.line('ready');
    writeFileSync(join(cli.root, 'secret.txt'), 'all that must not get out');
    await run('membership add device-2 --role device');
    await run('membership revoke device-1');
    await Promise.all(['alice', 'bob'].map((name) => run(`delivery register ${name} -o ${name}.key`)));
    const { backup_id } = JSON.parse(await run('delivery create secret.txt --threshold 2 --to alice,bob --json'));
    await run(`delivery request ${backup_id} --as alice.key -o alice.share`);
    await run('delivery register bob -o bob2.key --replace');
    await run('send validator-1/deliveries operator.rotate');
    await run('kill validator-2');
    await run('membership remove device-2');
    await run('membership hand-over');
    expect(output.at(-1)).toContain('(alice, bob) will receive no new shares until you confirm their keys');
    // Simulate an unredacted log from an earlier release.
    const old = { time: 1, node: 'old', action: 'server_log', line: 'Route nats-route://lab:of-old@127.0.0.1:6222' };
    writeFileSync(join(cli.root, 'lab', 'logs', 'old.ndjson'), `${JSON.stringify(old)}\n`);
    for (const shown of [await run('logs -n 5000 --json'), await run('logs -n 5000')]) {
      expect(shown).toContain('Route nats-route://[redacted]@127.0.0.1:6222');
      expect(shown).not.toContain('of-old');
    }
    running.signal('SIGTERM');
    output.push((await running.ended).stderr);
    const wrong = join(cli.root, 'lab', 'keys', 'host.nk');
    writeFileSync(wrong, readFileSync(wrong, 'utf8').toLowerCase());
    output.push((await cli.run('up', 'lab')).stderr);

    const files = filesIn(cli.root);
    const secrets = files.filter((file) => secretFiles.test(file)).flatMap(secretsIn);
    expect(secrets.length).toBeGreaterThan(25);
    const written = files.filter((file) => !secretFiles.test(file)).map((file) => [file, readFileSync(file)] as const);
    for (const [where, bytes] of [...written, ['the output of commands', Buffer.from(output.join('\n'))] as const])
      expect(secrets.filter((secret) => bytes.includes(secret)).length, where).toBe(0);
  });
});
