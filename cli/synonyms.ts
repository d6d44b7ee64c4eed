/** Suggests commands by meaning, for the words that other tools use. Commander suggests only by spelling. */
import { ownValue } from '../protocol/ownValue.ts';
import { subcommandNames } from './manifest/spec.ts';
import { manifest } from './manifest.ts';

/** Maps a command line to the words that a user might try instead. */
export const synonymsByCommand: Readonly<Record<string, string>> = {
  viz: 'ui web webui gui dashboard console visualize visualise visualizer observer open',
  mat: 'token tokens',
  status: 'leader leaders head health healthcheck info',
  epoch: 'time clock epochs',
  inspect: 'history describe state get snapshot',
  ps: 'nodes processes workers',
  'ps --all': 'actors',
  top: 'monitor monit stats metrics',
  tree: 'supervisors supervisor',
  logs: 'log journal',
  tail: 'watch follow events subscribe sub trace',
  send: 'call emit event publish pub signal trigger',
  'stop ID --key KEY --delete': 'delete del rm forget purge',
  'dead-letters': 'dlq deadletters errors failed resend',
  restart: 'reload reboot',
  up: 'run launch dev',
  down: 'shutdown quit exit destroy',
  init: 'new setup',
  doctor: 'diagnose debug',
  config: 'settings parameters configure',
  membership: 'members member peers',
  enrol: 'enroll',
  replicate: 'sync folder folders',
  delivery: 'secret secrets share shares',
  ledger: 'blocks block chain',
  hardware: 'radio radios',
  export: 'diagram graph chart draw',
  sim: 'simulate simulation chaos',
  tour: 'demo tutorial',
  ls: 'clusters list',
};

const commandBySynonym = Object.fromEntries(
  Object.entries(synonymsByCommand).flatMap(([command, words]) => words.split(' ').map((word) => [word, command])),
);

/** Returns the command lines that an unknown command probably means. A subcommand's name leads to its commands. */
export const commandsMeaning = (unknownCommand: string): readonly string[] => {
  const word = unknownCommand.toLowerCase();
  const synonym = ownValue(commandBySynonym, word);
  if (synonym !== undefined) return [synonym];
  return manifest.flatMap(({ name, subcommands = [] }) =>
    subcommandNames(subcommands).includes(word) ? [`${name} ${word}`] : [],
  );
};
