/** A minimal terminal emulator, which shows what a user would see after the CLI's output and escape sequences. */

/** A colouring function that leaves the text unchanged. */
export const unpainted = (_colour: string, text: string): string => text;

// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape character starts every command
const escapeSequence = /^\u001b\[(\?)?(\d*)([A-Za-z])/;

export class TestTerminal {
  columns: number;
  rows: number;
  isCursorShown = true;
  isAlternate = false;
  /** The raw text of each write. */
  readonly frames: string[] = [];
  #lines: string[] = [''];
  #row = 0;
  #column = 0;
  #main: { readonly lines: string[]; readonly row: number } | undefined;

  constructor(columns = 80, rows = 24) {
    this.columns = columns;
    this.rows = rows;
  }

  /** Returns the screen contents including scrollback, without trailing empty lines. */
  text(): string {
    return this.#lines
      .map((line) => line.trimEnd())
      .join('\n')
      .trimEnd();
  }

  write(text: string): void {
    this.frames.push(text);
    for (let rest = text; rest !== ''; ) {
      const [sequence, isPrivate, number, letter] = escapeSequence.exec(rest) ?? [];
      if (sequence !== undefined) this.#execute(`${isPrivate ?? ''}${letter}`, number ?? '');
      else this.#put(rest[0] ?? '');
      rest = rest.slice(sequence?.length ?? 1);
    }
  }

  #execute(letter: string, number: string): void {
    switch (letter) {
      case 'A':
        this.#row = Math.max(0, this.#row - Number(number || 1));
        return;
      case 'H':
        this.#row = 0;
        this.#column = 0;
        return;
      case 'K':
        this.#lines[this.#row] = this.#line().slice(0, this.#column);
        return;
      case 'J':
        this.#lines = [...this.#lines.slice(0, this.#row), this.#line().slice(0, this.#column)];
        return;
      case '?h':
      case '?l':
        this.#mode(number, letter === '?h');
        return;
      case 'm':
        return;
      default:
        throw new Error(`the test terminal does not support the escape sequence ${letter}`);
    }
  }

  #mode(number: string, on: boolean): void {
    if (number === '25') this.isCursorShown = on;
    if (number !== '1049') return;
    this.isAlternate = on;
    const mainScreen = this.#main ?? { lines: [''], row: 0 };
    this.#main = on ? { lines: this.#lines, row: this.#row } : undefined;
    this.#lines = on ? [''] : mainScreen.lines;
    this.#row = on ? 0 : mainScreen.row;
    this.#column = 0;
  }

  #line(): string {
    return this.#lines[this.#row] ?? '';
  }

  #put(character: string): void {
    if (character === '\r') {
      this.#column = 0;
      return;
    }
    if (character === '\n' || this.#column >= this.columns) {
      this.#row++;
      this.#column = character === '\n' ? this.#column : 0;
      while (this.#lines.length <= this.#row) this.#lines.push('');
      if (character === '\n') return;
    }
    const line = this.#line().padEnd(this.#column);
    this.#lines[this.#row] = line.slice(0, this.#column) + character + line.slice(this.#column + 1);
    this.#column++;
  }
}
