/** Generates docs/machines.md from the machine definitions. */
import { allMachines } from '../../cli/allMachines.ts';
import { flattenStates, readStatechart, type State, type Statechart } from '../../visualizer/chart/statechart.ts';
import { describeEvents } from './machineEvents.ts';
import { rolesSection } from './roles.ts';

export const charts: readonly Statechart[] = Object.entries(allMachines).map(([name, { config }]) =>
  readStatechart(config, name),
);

/** Returns a table row for a state's description, tags and actions, which the drawing omits. */
const stateRows = ({ path, description = '', tags, entry, exit }: State): readonly string[] => {
  const tagList = tags.map((tag) => ` \`${tag}\``).join('');
  const details = `${description}${tagList}${actionList('Entry', entry)}${actionList('Exit', exit)}`.trim();
  return details === '' ? [] : [`| ${path} | ${details} |`];
};

/** Inline actions have no name, so they are omitted. */
const actionList = (title: string, actions: readonly string[]): string => {
  const names = actions.filter((action) => action !== 'inline');
  return names.length === 0 ? '' : ` ${title} actions: ${names.join(', ')}.`;
};

const picture = (name: string, alt: string): readonly string[] => [
  '<picture>',
  `  <source media="(prefers-color-scheme: dark)" srcset="machines/${name}-dark.svg">`,
  `  <img src="machines/${name}-light.svg" alt="${alt}">`,
  '</picture>',
];

const chartSection = (chart: Statechart): string => {
  const { name, root } = chart;
  if (root.description === undefined) throw new Error(`${name}: add a description to the machine`);
  return [
    `## ${name}`,
    '',
    root.description,
    '',
    ...picture(name, `Statechart of ${name}`),
    '',
    '| State | Description |',
    '|---|---|',
    ...flattenStates(root).slice(1).flatMap(stateRows),
    '',
    '| Event | Meaning |',
    '|---|---|',
    ...[...describeEvents(chart)].map(([type, description]) => `| \`${type}\` | ${description} |`),
    '',
  ].join('\n');
};

/** Returns a machine's row in the summary table. */
const summaryRow = ({ name, root }: Statechart): string => {
  const states = flattenStates(root);
  return `| [${name}](#${name.toLowerCase()}) | ${states.length - 1} | ${states.flatMap(({ transitions }) => transitions).length} |`;
};

export const machinesPage = (): string => {
  const intro = [
    '# Statecharts',
    '',
    'Generated from the machine definitions by `npm run docs`. To draw one yourself, run `isochron export election`.',
    'To highlight the current state of a running actor, run `isochron export validator-1/election`.',
    '',
    ...picture('legend', 'Legend of the statecharts'),
    '',
    'The drawings omit actions. To see all transitions of a state with their actions, open the SVG file and hover over the state.',
    'The event tables omit timers and the results of invoked tasks.',
    '',
    'For machines with rarely occurring events, model-based tests cover every state and transition,',
    'and check the invariants at each step.',
    '',
    '| Machine | States | Transitions |',
    '|---|---|---|',
    ...charts.map(summaryRow),
    '',
  ];
  return [intro.join('\n'), ...charts.map(chartSection), rolesSection()].join('\n');
};
