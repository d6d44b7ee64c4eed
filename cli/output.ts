/**
 * The output of a command. Results go to stdout (one JSON object per line with `--json`) and messages go to stderr.
 * Colours are used only on a terminal, and never with NO_COLOR (no-color.org). Control characters are escaped centrally
 * here, so that commands do not have to.
 */
import { plain } from '../protocol/text.ts';
import { withoutSecrets } from '../runtime/observability/log/redact.ts';
import { withProgramName } from './hints.ts';

/** The part of `process.stdout` that commands use. */
export interface OutputSink {
  write(text: string, onWritten?: () => void): unknown;
  readonly isTTY?: boolean | undefined;
  readonly columns?: number | undefined;
  readonly rows?: number | undefined;
}

interface OutputOptions {
  readonly stdout: OutputSink;
  readonly stderr: OutputSink;
  readonly json: boolean;
  readonly quiet: boolean;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The name by which the CLI was invoked. Default: `isochron`. */
  readonly program?: string | undefined;
}

const colourCodes = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33, cyan: 36 } as const;
export type Colour = keyof typeof colourCodes;
/** Colours a text, or returns it unchanged when colours are off. */
export type Paint = (colour: Colour, text: string) => string;

const allowedColourCodePattern = new RegExp(`(\u001b\\[(?:0|${Object.values(colourCodes).join('|')})m)`);

/** Escapes control characters but keeps the colour codes of `Paint`, none of which can hide or move text. */
export const escapeKeepingColours = (line: string): string =>
  line
    // `split` puts the captured colour codes at the odd indices.
    .split(allowedColourCodePattern)
    .map((part, i) => (i % 2 === 0 ? plain(part) : part))
    .join('');

// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape character is what is looked for
const anyColourCodePattern = /\u001b\[\d+m/g;

/** Adapts the output of `util.inspect`, whose other colours and closing codes would be escaped as text. */
export const withAllowedColours = (text: string): string =>
  text.replace(anyColourCodePattern, (code) => (allowedColourCodePattern.test(code) ? code : '\u001b[0m'));

/** Applies `escapeLine` to everything except line feeds and tabs. */
const escapeLines = (text: string, escapeLine = plain): string => text.replace(/[^\n\t]+/g, escapeLine);

/** The text width for streams without one, such as files. */
const columnsDefault = 100;

export class Output {
  /** Whether results are printed as one JSON object per line. */
  readonly json: boolean;
  readonly quiet: boolean;
  /** Whether stdout is a terminal, so that live tables can be used. */
  readonly interactive: boolean;
  readonly paint: Paint;
  readonly #escapeLine: (line: string) => string;
  readonly #stdout: OutputSink;
  readonly #stderr: OutputSink;
  readonly #program: string;
  #isStreaming = false;

  constructor({ stdout, stderr, json, quiet, env, program = 'isochron' }: OutputOptions) {
    this.#program = program;
    this.json = json;
    this.quiet = quiet;
    const isTerminal = stdout.isTTY === true && env.TERM !== 'dumb';
    this.interactive = isTerminal && !json;
    const usesColours = !json && !env.NO_COLOR && env.FORCE_COLOR !== '0' && (isTerminal || Boolean(env.FORCE_COLOR));
    this.paint = usesColours
      ? (colour, text) => `\u001b[${colourCodes[colour]}m${text}\u001b[0m`
      : (_colour, text) => text;
    this.#escapeLine = usesColours ? escapeKeepingColours : plain;
    this.#stdout = stdout;
    this.#stderr = stderr;
  }

  get columns(): number {
    return this.#stdout.columns ?? columnsDefault;
  }

  /** The width that a table must fit. It is undefined for files and pipes, so that nothing is truncated there. */
  get width(): number | undefined {
    return this.interactive && this.columns > 0 ? this.columns : undefined;
  }

  /** The terminal height, or undefined without a terminal. */
  get rows(): number | undefined {
    return this.#stdout.rows;
  }

  /** Whether `beginStream` has been called. */
  get isStreaming(): boolean {
    return this.#isStreaming;
  }

  /** Declares that printing is the command's only remaining work, so that it can end when the reader closes stdout. */
  beginStream(): void {
    this.#isStreaming = true;
  }

  /**
   * Rewrites suggested commands in a text to match how the CLI was invoked, such as `npx isochron`. This is automatic
   * for stderr, but not for results, which can contain user data such as file contents.
   */
  rewriteCommands(text: string): string {
    return withProgramName(text, this.#program);
  }

  /** Prints a result: `value` as one line of JSON with `--json`, and the text from `render` otherwise. */
  result(value: unknown, render: (paint: Paint) => string): void {
    const text = this.json ? JSON.stringify(value) : render(this.paint);
    this.#stdout.write(`${escapeLines(text, this.#escapeLine)}\n`);
  }

  /** Prints a result that only confirms success: `--quiet` hides it, except with `--json`. */
  confirmation(value: unknown, render: (paint: Paint) => string): void {
    if (this.json || !this.quiet) this.result(value, render);
  }

  /** Writes unescaped text to stdout. Use it only for screens, which need control sequences, and for constant text. */
  write(text: string): void {
    this.#stdout.write(text);
  }

  /** Prints a generated file, such as CSV or SVG. It is escaped on a terminal, and unchanged in a file or pipe. */
  document(text: string): void {
    this.#stdout.write(this.#stdout.isTTY === true ? escapeLines(text) : text);
  }

  /** Prints text of any length, and resolves once it has been flushed. */
  writeAndFlush(text: string): Promise<void> {
    return new Promise((resolve) => this.#stdout.write(escapeLines(text, this.#escapeLine), resolve));
  }

  /** Writes an informational message to stderr, unless `--quiet` is set. */
  message(text: string): void {
    if (!this.quiet) this.#stderr.write(`${escapeLines(this.rewriteCommands(withoutSecrets(text)))}\n`);
  }

  /** Writes a warning to stderr, even with `--quiet`. */
  warn(text: string): void {
    const warning = this.rewriteCommands(text);
    this.#writeProblem(this.json ? JSON.stringify({ warning }) : `isochron: ${warning}`);
  }

  /** Writes a fatal error to stderr. With `--json`, it has the shape of an error reply. */
  error(code: string, text: string, details: object): void {
    const message = this.rewriteCommands(text);
    this.#writeProblem(this.json ? JSON.stringify({ error: { code, message, details } }) : `isochron: ${message}`);
  }

  /** Writes exactly one line, so that a line break in a file name cannot forge a second message. */
  #writeProblem(line: string): void {
    this.#stderr.write(`${plain(withoutSecrets(line))}\n`);
  }
}
