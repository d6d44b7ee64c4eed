/** Derives what each lifeline looks like next to each row of the cluster's sequence diagram. */
import type { ConversationRow } from './rows.ts';

export type Lifeline = 'leader' | 'silent';

export interface DiagramRow {
  readonly row: ConversationRow;
  /** The nodes that lead or are silent at this row. */
  readonly lifelines: ReadonlyMap<string, Lifeline>;
}

export const withLifelines = (rows: readonly ConversationRow[]): readonly DiagramRow[] => {
  let lifelines: ReadonlyMap<string, Lifeline> = new Map();
  const set = (node: string, lifeline: Lifeline | undefined): void => {
    const others = [...lifelines].filter(([name]) => name !== node);
    lifelines = new Map(lifeline === undefined ? others : [...others, [node, lifeline]]);
  };
  /** The sender of the latest heartbeats, until another leader announces itself. */
  let heartbeatSender: string | undefined;
  return rows.map((row) => {
    if (row.kind === 'routine') heartbeatSender = row.from;
    if (row.kind === 'note' || (row.kind === 'message' && row.type === 'coordinator')) heartbeatSender = undefined;
    // A crashed leader is replaced before its heartbeats are overdue, so no silence row marks it.
    if (row.kind === 'state' && row.cause === 'leader.gone' && heartbeatSender !== undefined)
      set(heartbeatSender, 'silent');
    if (row.kind === 'silence') set(row.node, 'silent');
    else if (row.kind === 'state') set(row.node, row.state === 'leading' ? 'leader' : undefined);
    else if (row.kind === 'routine') set(row.from, 'leader');
    else if (row.kind === 'note') lifelines = new Map();
    else if (row.type === 'coordinator') {
      // A rival that goes on leading gets its bar back with its next heartbeat.
      lifelines = new Map([...lifelines].filter(([, lifeline]) => lifeline !== 'leader'));
      set(row.from, 'leader');
    } else if (lifelines.get(row.from) === 'silent') set(row.from, undefined);
    return { row, lifelines };
  });
};
