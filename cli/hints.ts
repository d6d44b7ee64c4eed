/**
 * Makes suggested commands ready to paste. Messages anywhere in the code base write `isochron <command>`, and the CLI
 * replaces `isochron` with the name by which it was invoked, such as `npx isochron`.
 */
import { commandGroups } from './manifest/groups.ts';

const commandNames = ['help', ...Object.values(commandGroups).flat()].join('|');

/** Matches `isochron` before a command name, unless it is part of a path or already follows `npx`. */
const suggestedCommandPattern = new RegExp(
  String.raw`(?<![\w/.@-]|npx |'[/.~][^'\n]*)isochron(?= (?:${commandNames})(?:[ ,;:)\x60]|\.?$))`,
  'gm',
);

export const withProgramName = (text: string, program: string): string =>
  text.replace(suggestedCommandPattern, () => program);
