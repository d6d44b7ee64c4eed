/** Reads the descriptions of a statechart's events from the doc comments in its source, for docs/machines.md. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { flattenStates, type Statechart } from '../../visualizer/chart/statechart.ts';
import { repositoryRoot } from '../repositoryRoot.ts';

/** The statecharts that are not in `machines/<name>.ts`. */
const sourceFiles: Readonly<Record<string, string>> = {
  folder: 'replication/statecharts/folder.ts',
  replication: 'replication/statecharts/replication.ts',
  supervisor: 'runtime/supervisor/views.ts',
};

/** Matches a doc comment, and the first string literal of the declaration below it. */
const documentedEventPattern = /\/\*\*((?:(?!\*\/).)*)\*\/[^'/;]*'([\w.]+)'/gs;
const siblingImportPattern = /from '(\.\/\w+\.ts)'/g;

/** Returns a statechart's source, followed by the sibling files that it imports, which may declare shared events. */
const readSources = (machineName: string): string => {
  const file = join(repositoryRoot, sourceFiles[machineName] ?? `machines/${machineName}.ts`);
  const source = readFileSync(file, 'utf8');
  const siblings = [...source.matchAll(siblingImportPattern)].map(([, path = '']) => join(dirname(file), path));
  return [source, ...siblings.map((sibling) => readFileSync(sibling, 'utf8'))].join('\n');
};

/**
 * Returns the description of each event that a statechart handles, by event type and in order of declaration.
 * @throws Error if an event has no doc comment
 */
export const describeEvents = ({ name, root }: Statechart): ReadonlyMap<string, string> => {
  const transitions = flattenStates(root).flatMap((state) => state.transitions);
  const undocumentedEvents = new Set(transitions.filter(({ kind }) => kind === 'event').map(({ event }) => event));
  const descriptions = new Map<string, string>();
  for (const [, comment = '', type = ''] of readSources(name).matchAll(documentedEventPattern)) {
    if (undocumentedEvents.delete(type)) descriptions.set(type, comment.replaceAll(/\s*\n\s*\*? ?/g, ' ').trim());
  }
  if (undocumentedEvents.size > 0) throw new Error(`${name}: add a doc comment to the event ${[...undocumentedEvents].join(', ')}`);
  return descriptions;
};
