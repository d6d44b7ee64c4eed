/** One simulated process of the application with bugs, under a service manager that restarts it whenever it ends. */
import type { ActorSystem, AnyDefinition } from '../../../../../index.ts';
import type { Line } from '../../../runtime/runtime.ts';
import type { createDeployment } from '../../deployment.ts';
import { defineApplication, type Host, type Item } from './workflow.ts';

type Deployment = ReturnType<typeof createDeployment>;

export interface Environment extends Pick<Host, 'onCall'> {
  readonly residentBytesMax: number | undefined;
  readonly deployment: Deployment;
  readonly idleMs: number;
  /** Whether the version that a process gets when it starts has the bugs. */
  hasBugs: boolean;
  /** Called after a local store has written a dead letter. */
  onLocalDeadLetter(): void;
  onDeath(item: Item): void;
  trace(...words: readonly unknown[]): void;
  violated(message: string): void;
}

export interface Incarnation extends ReturnType<Deployment['launch']> {
  readonly desk: AnyDefinition;
  readonly flow: AnyDefinition;
  readonly hasBugs: boolean;
  /** This field is set only while the process accepts work. */
  system?: ActorSystem | undefined;
}

const restartMs = 500;

export class ApplicationProcess {
  current: Incarnation;
  readonly #name: string;
  readonly #environment: Environment;
  #restarts = true;

  constructor(name: string, environment: Environment) {
    this.#name = name;
    this.#environment = environment;
    this.current = this.#start();
  }

  set link(link: Incarnation['broker']['link']) {
    this.current.broker.link = link;
  }

  #start(): Incarnation {
    const { deployment, hasBugs, idleMs, onCall, onDeath, onLocalDeadLetter, trace, violated } = this.#environment;
    const host: Host = {
      hasBugs,
      // The code of a dead process runs on until it needs its clock, but must have no effect.
      onCall: (...call) => incarnation.isDead() || onCall(...call),
      die: (item) => {
        if (incarnation.isDead()) return;
        onDeath(item);
        this.kill(restartMs);
      },
    };
    const { desk, flow, children } = defineApplication(host, idleMs);
    const onLog = (line: Line): void => trace(this.#name, line.action, line.fields);
    const incarnation: Incarnation = {
      ...deployment.launch(children, { name: this.#name, onLog, residentBytesMax: this.#environment.residentBytesMax }),
      desk,
      flow,
      hasBugs,
    };
    const { putAll } = incarnation.store;
    incarnation.store.putAll = (entries) => {
      putAll.call(incarnation.store, entries);
      if (!incarnation.isDead() && Object.keys(entries).some((key) => key.startsWith('letter.'))) onLocalDeadLetter();
    };
    incarnation.starting.then(
      (system) => {
        if (incarnation.isDead()) return;
        trace(this.#name, 'is up', { hasBugs });
        incarnation.system = system;
        void system.exited.then((reason) => 'gaveUp' in reason && violated(`the supervisor of ${this.#name} gave up`));
      },
      (error: unknown) => {
        trace(this.#name, 'failed to start', String(error));
        this.#end(incarnation, restartMs);
      },
    );
    return incarnation;
  }

  kill(downMs: number): void {
    this.#end(this.current, downMs);
  }

  stop(downMs: number): void {
    const { current } = this;
    void current.system?.stop().then(() => this.#end(current, downMs));
    current.system = undefined;
  }

  shutDown(): void {
    this.#restarts = false;
    this.kill(0);
  }

  #end(incarnation: Incarnation, downMs: number): void {
    if (incarnation.isDead()) return;
    const { clock } = this.#environment.deployment;
    incarnation.kill();
    incarnation.system = undefined;
    // A dead process can no longer affect the storage, so it may free its resources.
    clock.after(0, () => void incarnation.starting.then((system) => system.stop({ withinMs: 0 }), String));
    clock.after(downMs, () => {
      if (this.#restarts) this.current = this.#start();
    });
  }
}
