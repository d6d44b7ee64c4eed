/** A thread or process runs the code that the application has passed, or says why it does not. */
// @module-tag slow
import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { createProject, runNode } from '../../support/runtime/project.ts';

const mailModule = `import { action, defineActor, defineJob } from 'isochron/actor';
  import { setup } from 'xstate';
  export const createMail = (send) => defineJob({ name: 'mail', module: import.meta.url, run: () => send() });
  export const fakeBeforeExport = { mail: createMail(() => 'fake') };
  export const mail = createMail(() => 'real');
  export const options = { name: 'plain', module: import.meta.url, run: () => 'real' };
  export const plain = defineJob(options);
  const machine = setup({ actions: { send: action() } }).createMachine({ entry: 'send' });
  const effects = () => ({ send: () => console.log('the real effect ran') });
  export const sender = defineActor({ name: 'sender', module: import.meta.url, machine, effects });`;

const preamble = `import { actor, createSystem, defineActor, defineJob, jobs } from 'isochron';
  import { createMail, fakeBeforeExport, mail, options, plain, sender } from './mail.mjs';
  const start = (child) => createSystem({ children: [child] });
  const limits = { isolation: 'thread', hungAfterMs: 120_000 };
  const runJob = async (job) => {
    const system = await start(jobs(job, { workers: 1, ...limits }));
    const result = await system.pool(job).run();
    await system.stop();
    return result;
  };
  const runActor = async (definition) => (await start(actor(definition, limits))).stop().then(() => 'started');
  const report = (name, result) => result.catch((error) => error.message).then((text) => console.log(name + ':', text));`;

const runMain = (main: string): Promise<string> =>
  runNode(createProject({ 'mail.mjs': mailModule, 'main.mjs': `${preamble}\n${main}` }), 'main.mjs');

describe('the passed definition', () => {
  test('is refused with the cause if its functions are not those of the export', async () => {
    const output = await runMain(`
      const effects = () => ({ send: () => {} });
      await report('factory', runJob(createMail(() => 'fake')));
      await report('second call', runJob(createMail(() => 'fake')));
      await report('not exported', runJob(fakeBeforeExport.mail));
      await report('redefined', runJob(defineJob({ ...options, run: () => 'fake' })));
      await report('copy', runActor({ ...sender, effects }));
      await report('defined copy', runActor(defineActor({ ...sender, effects })));
      await report('provided', runActor({ ...sender, machine: sender.machine.provide({}) }));`);
    const refusal = (name: string, cause: string) => expect.stringMatching(`^${name}: .*DEFINITION_INVALID.*${cause}`);
    expect(output.match(/^(?!isochron:).+/gm)).toEqual([
      refusal('factory', 'another `run`: it was created by another call, from .*main.mjs'),
      refusal('second call', 'another `run`'),
      refusal('not exported', 'another `run`.*mail.mjs:4'),
      refusal('redefined', 'another `run`'),
      refusal('copy', 'another `effects`: it is a changed copy'),
      refusal('defined copy', 'another `effects`'),
      refusal('provided', 'another `machine`'),
    ]);
  });

  test('runs without a warning if it is the export, a copy with the same functions, or a reloaded export', async () => {
    const output = await runMain(`
      await report('export', runJob(mail));
      await report('copy', runJob({ ...mail, retries: 2, retriesErrors: true }));
      await report('same options', runJob(defineJob({ ...options })));
      await report('reloaded', runJob((await import('./mail.mjs?again')).plain));
      await report('actor', runActor(defineActor({ ...sender, operable: [] })));`);
    expect(output.trim().split('\n').toSorted()).toEqual([
      'actor: started',
      'copy: real',
      'export: real',
      'reloaded: real',
      'same options: real',
      'the real effect ran',
    ]);
  });

  test('gets a warning if the application has never imported its module', async () => {
    const main = `import { createSystem, defineJob, jobs } from 'isochron';
      const stub = defineJob({ name: 'plain', module: new URL('./mail.mjs', import.meta.url).href, run: () => 'stub' });
      const system = await createSystem({ children: [jobs(stub, { workers: 1, hungAfterMs: 120_000 })] });
      console.log(await system.pool(stub).run());
      await system.stop();`;
    const output = await runNode(createProject({ 'mail.mjs': mailModule, 'main.mjs': main }), 'main.mjs');
    expect(output).toMatch(/^real\n.*ISOCHRON_UNVERIFIED_CODE.*has not created it by importing that module/);
  });

  test('is checked under Vitest too, where a mock causes a warning and a reloaded module is accepted', async () => {
    const testFile = `${preamble}
      import { test, vi } from 'vitest';
      test('runs', async () => {
        await report('factory', runJob(createMail(() => 'fake')));
        vi.resetModules();
        await report('reloaded', runJob((await import('./mail.mjs')).mail));
      }, 200_000);`;
    const config = "export default { cacheDir: '.cache', test: { server: { deps: { external: [/\\/dist\\//] } } } };";
    const project = createProject({ 'mail.mjs': mailModule, 'mail.test.mjs': testFile, 'vitest.config.mjs': config });
    const output = await runNode(project, 'node_modules/vitest/vitest.mjs', 'run', '--configLoader', 'native');
    expect(output).toMatch(/factory: .*DEFINITION_INVALID/);
    expect(output).toContain('reloaded: real');
    expect(output).toMatch(/ISOCHRON_UNVERIFIED_CODE.*mocks/);
  });
});

describe('the build of a TypeScript module', () => {
  const tax = (rates: string) => `import { defineJob } from 'isochron/actor';
    import { percent } from '${rates}';
    export const tax = defineJob({ name: 'tax', module: import.meta.url, run: () => percent });`;
  const main = `import { createSystem, jobs } from 'isochron';
    import { tax } from './tax.ts';
    if (process.argv[2] === 'without a loader') process.execArgv = [];
    const system = await createSystem({ children: [jobs(tax, { workers: 1, isolation: 'process', hungAfterMs: 120_000 })] });
    console.log('result', await system.pool(tax).run());
    await system.stop();`;

  /** The build computes 19, and the source 7. Plain Node.js cannot load the source, because it has an enum. */
  const runWithEdited = (editedFile: string, { rates = './rates.js', mode = '' } = {}): Promise<string> => {
    const project = createProject({
      'src/main.ts': main,
      'tsconfig.json': JSON.stringify({ compilerOptions: { paths: { '@/*': ['./src/*'] } } }),
      'src/tax.ts': tax(rates),
      'src/rates.ts': 'import "./limits.json";\nenum Rate { Reduced = 7 }\nexport const percent = Rate.Reduced;',
      'src/limits.json': '{}',
      'dist/tax.js': tax('./rates.js'),
      'dist/rates.js': 'export const percent = 19;',
    });
    for (const file of ['src/main.ts', 'src/tax.ts', 'src/rates.ts', 'src/limits.json'])
      utimesSync(join(project, file), 1_000, 1_000);
    for (const file of ['dist/tax.js', 'dist/rates.js']) utimesSync(join(project, file), 2_000, 2_000);
    utimesSync(join(project, editedFile), 3_000, 3_000);
    return runNode(project, '--import', 'tsx', 'src/main.ts', mode);
  };

  test('is used if only unrelated sources are newer', async () => {
    expect(await runWithEdited('src/main.ts')).toContain('result 19');
  });

  test.each(['src/tax.ts', 'src/rates.ts', 'src/limits.json'])(
    'gives way to the source if %s is newer',
    async (file) => {
      expect(await runWithEdited(file)).toContain('result 7');
    },
  );

  test('gives way to the source if a file behind a path alias is newer', async () => {
    expect(await runWithEdited('src/rates.ts', { rates: '@/rates' })).toContain('result 7');
  });

  test('is named as outdated if the source cannot be loaded', async () => {
    expect(await runWithEdited('src/rates.ts', { mode: 'without a loader' })).toMatch(
      /DEFINITION_INVALID.*dist.rates\.js is older than .*src.rates\.ts/,
    );
  });
});

test('a failed import names the module that is missing', async () => {
  const main = `import { createSystem, defineJob, jobs } from 'isochron';
    const job = defineJob({ name: 'invoice', module: new URL('./invoice.mjs', import.meta.url).href, run: () => {} });
    await createSystem({ children: [jobs(job, { workers: 1, hungAfterMs: 120_000 })] }).catch((error) => console.log(error.message));`;
  const output = await runNode(createProject({ 'invoice.mjs': "import '@/money';", 'main.mjs': main }), 'main.mjs');
  expect(output).toContain('@/money');
  expect(output).not.toContain('does not exist');
});
