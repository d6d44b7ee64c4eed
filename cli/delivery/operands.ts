/** Parses the arguments that the subcommands of `isochron delivery` have in common. */
import { UsageError } from '../../cluster/errors.ts';
import { clientNameSchema } from '../../protocol/delivery/fields.ts';
import type { Arguments } from '../arguments.ts';
import { plain } from '../render/text.ts';

/** Returns the operand of a subcommand that declares it as required, so that the parser has checked it. */
export const requiredOperand = ({ operands: [operand = ''] }: Arguments<'delivery'>): string => operand;

/** @throws UsageError if the text is not a valid client name */
export const parseClientName = (text: string): string => {
  const { data, error } = clientNameSchema.safeParse(text.trim());
  if (data === undefined) throw new UsageError(`client name: ${error?.issues[0]?.message}, got '${text}'`);
  return data;
};

/** Returns the clients listed in `--to`. Spaces do not separate names, so that `mary ann` is not two holders. */
export const parseRecipients = (args: Pick<Arguments<'delivery'>, 'to'>): readonly string[] =>
  (args.to?.split(/[,;\r\n]/) ?? []).filter((name) => name.trim() !== '').map(parseClientName);

/** Formats a backup id with its name, if it has one. */
export const formatBackupId = (id: string, names: Readonly<Record<string, string>> = {}): string =>
  names[id] === undefined ? id : `${id} (${plain(names[id])})`;

/** Returns the id in lower case. ¶ @throws UsageError unless it consists of 32 hex digits */
export const parseBackupId = (text: string, idKind = 'a backup'): string => {
  const id = text.toLowerCase();
  if (!/^[0-9a-f]{32}$/.test(id)) throw new UsageError(`expected ${idKind} id (32 hex digits), got '${text}'`);
  return id;
};
