/** All commands grouped by task, in the order in which help and docs list them. */
export const commandGroups = {
  'Getting started': ['up', 'tour', 'tree', 'status', 'ps', 'viz', 'kill'],
  Applications: ['send', 'dead-letters', 'lane', 'check', 'migrate', 'accept-loss'],
  'Cluster management': ['init', 'down', 'ls', 'node', 'doctor', 'config', 'upgrade', 'deputies'],
  Backups: ['backup', 'restore', 'rebuild'],
  Membership: ['membership', 'join', 'replace', 'move', 'enrol'],
  'Monitoring and debugging': ['top', 'epoch', 'servers', 'inspect', 'logs', 'tail', 'explain', 'ledger'],
  'Node and actor control': ['restart', 'stop', 'start'],
  'Tokens, keys and secret sharing': ['mat', 'delivery', 'keys'],
  'Folder sync': ['replicate', 'conflicts'],
  Radios: ['hardware', 'capture', 'pilots'],
  'Diagrams and simulation': ['export', 'sim', 'replay'],
  'Other commands': ['completion', 'update', 'version', 'complete'],
} as const;

export type CommandGroup = keyof typeof commandGroups;
