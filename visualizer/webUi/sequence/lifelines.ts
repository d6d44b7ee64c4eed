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
  let leaderTerm = 0;
  /** A leader that was frozen sends messages of its old term before it learns of its successor. */
  const claimLead = (node: string, term: number): boolean => {
    const leader = [...lifelines].find(([, lifeline]) => lifeline === 'leader')?.[0] ?? node;
    const isAccepted = leader === node || term >= leaderTerm;
    if (isAccepted) set(leader, undefined);
    if (isAccepted) leaderTerm = term;
    set(node, isAccepted ? 'leader' : undefined);
    return isAccepted;
  };
  return rows.map((row) => {
    if (row.kind === 'note' || (row.kind === 'message' && row.type === 'coordinator')) heartbeatSender = undefined;
    // A crashed leader is replaced before its heartbeats are overdue, so no silence row marks it.
    if (row.kind === 'state' && row.cause === 'leader.gone' && heartbeatSender !== undefined)
      set(heartbeatSender, 'silent');
    if (row.kind === 'silence') set(row.node, 'silent');
    else if (row.kind === 'state' && row.state === 'leading') claimLead(row.node, leaderTerm);
    else if (row.kind === 'state') set(row.node, undefined);
    else if (row.kind === 'routine') heartbeatSender = claimLead(row.from, row.term) ? row.from : heartbeatSender;
    else if (row.kind === 'note') lifelines = new Map();
    else if (row.type === 'coordinator') claimLead(row.from, row.term);
    else if (lifelines.get(row.from) === 'silent') set(row.from, undefined);
    return { row, lifelines };
  });
};

/** Returns the nodes that a row is drawn from or to. */
export const nodesOf = ({ row }: DiagramRow): readonly string[] => {
  if (row.kind === 'message') return [row.from, ...(row.to ?? [])];
  if (row.kind === 'routine') return [row.from];
  return row.kind === 'note' ? [] : [row.node];
};
