/** The `lane` command, which acts on the jobs of one tenant. */

import { type ArgumentSpec, actionArgument, type CommandSpec, type SubcommandSpec } from './spec.ts';

const args = [
  { name: 'pool', summary: 'a job pool, such as hook', required: true },
  { name: 'lane', summary: 'the exact name of a lane', required: true },
] as const satisfies readonly ArgumentSpec[];

const subcommands = [
  {
    name: 'status',
    summary: "show a lane's jobs, pause and limits",
    description: 'Shows the effective limits, and counts the waiting and running jobs. Delayed jobs are not counted.',
    json: '{id, lane, waiting, running, isPaused, limits}',
    args,
    examples: { 'isochron lane status hook acme': 'show the backlog of one tenant' },
  },
  {
    name: 'pause',
    summary: 'start no more jobs of a lane',
    description: 'Running attempts finish, and new jobs are still accepted. The pause lasts through restarts.',
    json: '{id, lane, action, done, wasPaused}',
    args,
    examples: { 'isochron lane pause hook acme': "hold one tenant's jobs" },
  },
  {
    name: 'resume',
    summary: 'start the jobs of a paused lane again',
    description: "The waiting jobs start within the lane's limits.",
    json: '{id, lane, action, done, wasPaused}',
    args,
    examples: { 'isochron lane resume hook acme': 'end the pause' },
  },
  {
    name: 'cancel-all',
    summary: 'cancel all unfinished jobs of a paused lane',
    description:
      'Cancels the waiting, delayed and running jobs, and exits 1 unless the lane is paused. It asks first, and non-interactive use requires --yes. A large lane takes minutes. The command is safe to repeat.',
    json: '{id, lane, action, done, cancelled}',
    args,
    examples: { 'isochron lane cancel-all hook acme --yes': "discard one tenant's backlog" },
  },
] as const satisfies readonly SubcommandSpec[];

export const laneCommand = {
  name: 'lane',
  summary: "show, pause, resume or cancel one tenant's durable jobs",
  description:
    'Acts on one lane of a job pool. Any name is a valid lane, so the command warns if the lane is idle. Changes are recorded in the audit log. To list or resend jobs, pass --lane to ps --keyed or dead-letters.',
  subcommands,
  args: [actionArgument(subcommands), ...args],
} as const satisfies CommandSpec;
