/** One simulated process of the bank. */

import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { type Account, account, bankTree, rejectionMessage, watchedKey } from './bank.ts';
import { type Program, Service, type Surroundings } from './service.ts';

export interface Environment extends Surroundings {
  readonly idleMs: number;
  readonly onJobRun: (id: string) => string;
}

interface BankProgram extends Program {
  /** The last state of the watched account that this process's subscription has reported. */
  watched?: Account;
}

const createBank = (environment: Environment, name: string, clock: NodeClock, hasEnded: () => boolean) => {
  const { idleMs, onJobRun, violated } = environment;
  // A handler may run again only if its uncommitted state has gone with the ownership of a shard.
  const handledIds = new Set<string>();
  const onHandled = (id: string): void => {
    if (handledIds.has(id) && !hasEnded()) violated(`${name} ran the handler of ${id} twice`);
    handledIds.add(id);
  };
  const program: BankProgram = {
    tree: bankTree(clock, idleMs, onJobRun, onHandled),
    onLog: (event, fields) => {
      if ('change' in fields && fields.change === 'acquired') handledIds.clear();
      const crash = event === 'actor_crashed' ? JSON.stringify(fields) : undefined;
      if (crash?.includes(rejectionMessage) === false) violated(`an actor crashed in ${name}: ${crash}`);
    },
    onStart: (system) =>
      system.actor(account, watchedKey).subscribe(({ context }) => {
        if (context.entries < (program.watched?.entries ?? 0)) violated(`the subscription in ${name} went backwards`);
        program.watched = context;
      }),
  };
  return program;
};

export class BankProcess extends Service<BankProgram> {
  constructor(name: string, environment: Environment) {
    super(name, environment, (...start) => createBank(environment, ...start));
  }
}
