/** Generates the section of docs/install.md that lists the versions of nats-server. */
import {
  losslessVersionMin,
  recommendedServerVersion,
  type ServerProblem,
  serverProblems,
  serverSetups,
  serverVersionMin,
  suggestedServerVersion,
} from '../../bus/nats/versions.ts';

const row = ({ backportedTo, fixedIn, note, risk, setup }: ServerProblem): string => {
  const versions = backportedTo === undefined ? fixedIn : `${fixedIn}, and ${backportedTo} in its series`;
  const problem = [`${risk.replace(/^./, (letter) => letter.toUpperCase())}.`, note].filter(Boolean).join(' ');
  return `| ${versions} | ${serverSetups[setup]} | ${problem} |`;
};

const section = (): string =>
  [
    '### nats-server versions',
    '',
    '<!-- `npm run docs` generates this section from bus/nats/versions.ts. -->',
    '',
    `Use nats-server ${recommendedServerVersion} or later in production, preferably a release that NATS still maintains, such as ${suggestedServerVersion}. Isochron runs on ${serverVersionMin} or later, which is enough for development and the tutorials. Older servers have the problems below, and \`isochron doctor\` warns about the risks to your cluster. A validator with a non-loopback address refuses to create its store on a server before ${losslessVersionMin}, and prints the command that downloads a maintained release. A validator that already has a store keeps running, but \`isochron status --check\` fails until you have upgraded its server.`,
    '',
    '| Fixed in | Affected setup | Problem |',
    '|---|---|---|',
    ...Object.values(serverProblems).map(row),
    '',
    '',
  ].join('\n');

/** Returns the page with an up-to-date section. */
export const withServerVersions = (page: string): string =>
  page.replace(/^### nats-server versions\n.*?(?=^## )/ms, section);
