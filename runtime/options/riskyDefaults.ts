/**
 * The options of table.ts whose defaults are traps, but cannot change because released programs rely on them. With
 * `strict`, a system refuses to start until they are explicit (runtime/system/strict.ts). Without it, a program is
 * warned when it first meets one.
 */
import type { optionTable } from './table.ts';
import { type WarningCode, warnOnce } from './warnings.ts';

type Table = typeof optionTable;
type PathsOf<Rules> = {
  [Name in keyof Rules & string]:
    | Name
    | (Rules[Name] extends { readonly fields: infer Fields } ? `${Name}.${keyof Fields & string}` : never);
}[keyof Rules & string];
/** A function's name, followed by the path of one of its options. */
type OptionPath = { [Call in keyof Table]: `${Call}.${PathsOf<Table[Call]>}` }[keyof Table];

interface RiskyDefault {
  /** The source text of a value to start from. */
  readonly suggestion: string;
  /** What happens without the option. */
  readonly risk: string;
  /** The warning for a program that meets the default. The other defaults are reported in the log. */
  readonly warning?: WarningCode;
}

const longBackoff = '{ minMs: 1_000, maxMs: 60_000 }';

export const riskyDefaults = {
  'createSystem.store': {
    suggestion: "'app.db'",
    risk: 'Durable state is lost when the process exits.',
    warning: 'ISOCHRON_NO_STORE',
  },
  'createSystem.namespace': {
    suggestion: "'my-service'",
    risk: "Other services on these NATS servers can share this one's data. To keep data that is already stored, pass '', or the namespace in the log event name_shared.",
    warning: 'ISOCHRON_NO_NAMESPACE',
  },
  'defineActor.restore.idempotent': {
    suggestion: '[]',
    risk: 'An interrupted task takes its `onError` transition, or runs again if it has none. List the tasks that are safe to run twice.',
    warning: 'ISOCHRON_TASK_INTERRUPTED',
  },
  'defineActor.restore.retriesErrors': {
    suggestion: 'true',
    risk: 'An idempotent task takes `onError` after its first error, without using its `attempts`.',
    warning: 'ISOCHRON_ERROR_NOT_RETRIED',
  },
  'defineActor.restore.backoff': {
    suggestion: longBackoff,
    risk: 'A failing task makes three attempts within a second.',
    warning: 'ISOCHRON_SHORT_BACKOFF',
  },
  'defineActor.restore.delays': {
    suggestion: "{ '*': 'deadline' }",
    risk: 'A restart starts the full delay of each timer again.',
    warning: 'ISOCHRON_TIMER_RESTARTED',
  },
  'defineActor.durable.unreadable': {
    suggestion: "'refuse'",
    risk: 'An actor that cannot read its stored state starts from scratch.',
  },
  'defineActor.errors': {
    suggestion: '{}',
    risk: 'A request that every guard rejects is reported as handled. To accept that, pass {}.',
    warning: 'ISOCHRON_GUARDS_FAILED',
  },
  'child.restart': { suggestion: "'transient'", risk: 'A workflow that has reached its final state runs again.' },
  'keyed.project': {
    suggestion: '() => ({ context: {} })',
    risk: 'Callers over HTTP and NATS see the whole context. Return the fields that they may see.',
    warning: 'ISOCHRON_NO_PROJECTION',
  },
  'keyed.capacity': {
    suggestion: '1_000',
    risk: 'Under overload, events can wait for minutes instead of being refused.',
    warning: 'ISOCHRON_LONG_QUEUE',
  },
  'defineJob.retriesErrors': {
    suggestion: 'true',
    risk: 'A job that throws an error does not use its `retries`.',
    warning: 'ISOCHRON_ERROR_NOT_RETRIED',
  },
  'jobs.backoff': {
    suggestion: longBackoff,
    risk: 'A failing job makes six attempts within a second.',
    warning: 'ISOCHRON_SHORT_BACKOFF',
  },
  'jobs.hungAfterMs': {
    suggestion: '60_000',
    risk: 'A job that computes for 10 seconds without yielding is killed.',
    warning: 'ISOCHRON_JOB_HUNG',
  },
} as const satisfies Partial<Record<OptionPath, RiskyDefault>>;

export type RiskyOption = keyof typeof riskyDefaults;
/** For each option, whether a program relies on its default. */
export type ImplicitOptions = Readonly<Partial<Record<RiskyOption, boolean>>>;
type WarnedOption = {
  [Option in RiskyOption]: (typeof riskyDefaults)[Option] extends { readonly warning: string } ? Option : never;
}[RiskyOption];

/** Splits an option into its function, its parent option if it has one, and its own name. */
export const parseOption = (option: RiskyOption) => {
  const [call = '', ...path] = option.split('.');
  return { call, path: path.join('.'), group: path.at(-2), field: path.at(-1) ?? '' };
};

/** Warns that a default has just taken effect for the definition with this name. */
export const warnAboutDefault = (option: WarnedOption, name: string): void => {
  const { risk, suggestion, warning } = riskyDefaults[option];
  const { call, path } = parseOption(option);
  warnOnce(
    warning,
    `'${name}'`,
    `was affected by the default of \`${path}\`. ${risk} Set this option in ${call}(), for example to ${suggestion}.`,
  );
};
