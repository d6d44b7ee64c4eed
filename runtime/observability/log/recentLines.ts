/** Retains the most recent log lines, so that remote operators can read a node's log over the bus. */

/** The number of retained lines, which is about half an hour (300 kB) of a healthy validator's log. */
const linesMax = 1_000;
/** Maximum size of one reply, well below the server's 1 MB message limit. */
const replyCharsMax = 250_000;

export class RecentLines {
  readonly #lines: string[] = [];
  #firstLineNumber: number;

  /**
   * @param nowMs the current time, which is used as the first line number so that numbers keep increasing across
   * restarts
   */
  constructor(nowMs: number) {
    this.#firstLineNumber = Math.floor(nowMs);
  }

  add(line: string): void {
    this.#lines.push(line.trimEnd());
    if (this.#lines.length <= linesMax) return;
    this.#lines.shift();
    this.#firstLineNumber++;
  }

  /** Returns as many lines from this number onwards as fit into a reply, and the number of the next line. */
  from(lineNumber: number): { readonly lines: string[]; readonly next: number } {
    const start = Math.max(0, lineNumber - this.#firstLineNumber);
    let end = start;
    let chars = 0;
    for (; end < this.#lines.length; end++) {
      chars += this.#lines[end]?.length ?? 0;
      if (chars > replyCharsMax && end > start) break;
    }
    return { lines: this.#lines.slice(start, end), next: this.#firstLineNumber + Math.max(start, end) };
  }
}
