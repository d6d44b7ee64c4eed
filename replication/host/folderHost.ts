/** `isochron replicate serve`: runs a nats-server for shared folders, and decides who may log in to it. */
import type { Msg, NatsConnection } from 'nats';
import { connectorOf } from '../../bus/natsLogin.ts';
import { type ManagedServer, startNatsServer } from '../../cluster/host/natsServer.ts';
import { fromUtf8 } from '../../protocol/bytes.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { pause } from '../../runtime/clock/timing.ts';
import type { Clock } from '../../runtime/world.ts';
import { joinSubject } from '../messages/hosting.ts';
import { pinnedTls } from '../program/login.ts';
import { listeningAddress, ownAddresses, withPort } from './addresses.ts';
import { answerJoin, answerMember, type Host } from './answers.ts';
import { hostConfig } from './hostConfig.ts';
import { authorityOf, type HostFile, readHostFile, writeHostFile } from './hostFile.ts';
import { isLimitWrong, leftOf, limitOf, type Room, roomIn } from './room.ts';

const lookMs = 30_000;
const againMs = 1_000;
const reconnectMs = 100;

export interface FolderHostOptions {
  readonly dir: string;
  readonly file: HostFile;
  readonly clock: Clock;
  /** `host:port` at which other machines reach it now. */
  readonly addresses: () => readonly string[];
  /** For people: what has changed, or needs somebody. */
  readonly tell: (text: string, isTrouble: boolean) => void;
  /** How often it looks at its disk, ms. */
  readonly lookMs?: number;
}

export class FolderHost implements Host {
  readonly addresses: () => readonly string[];
  readonly clock: Clock;
  readonly #options: FolderHostOptions;
  readonly #ended = new AbortController();
  readonly #listensAt = listeningAddress();
  #file: HostFile;
  #room: Room;
  #limitMb: number;
  #server: ManagedServer | undefined;
  #connection: NatsConnection | undefined;

  private constructor(options: FolderHostOptions, room: Room) {
    this.#options = options;
    this.addresses = options.addresses;
    this.clock = options.clock;
    this.#file = options.file;
    this.#room = room;
    this.#limitMb = limitOf(room);
  }

  /** @throws what `startNatsServer` throws */
  static async start(options: FolderHostOptions): Promise<FolderHost> {
    const host = new FolderHost(options, await roomIn(options.dir, options.file.roomMb));
    host.#server = await host.#startServer();
    void host.#keepRunning();
    host.#connection = await host.#connect();
    void host.#keepRoom(options.lookMs ?? lookMs);
    return host;
  }

  get dir(): string {
    return this.#options.dir;
  }

  get file(): HostFile {
    return this.#file;
  }

  get left(): { readonly freeBytes: number; readonly isNearlyFull: boolean } {
    return leftOf(this.#limitMb, this.#room);
  }

  /** Who may log in changes at once; connections of those that stay go on. */
  change(next: HostFile): void {
    writeHostFile(this.#options.dir, next);
    this.#file = next;
    this.#server?.reload(this.#config());
  }

  async stop(): Promise<void> {
    this.#ended.abort();
    await this.#connection?.close();
    await this.#server?.stop();
  }

  #config() {
    return hostConfig(this.#options.dir, this.#file, { host: this.#listensAt, storeFileMb: this.#limitMb });
  }

  #startServer(): Promise<ManagedServer> {
    return startNatsServer({ directory: this.#options.dir, config: this.#config(), clock: this.clock });
  }

  /** Starts it again whenever it has ended, on the same port: regions find it by themselves. */
  async #keepRunning(): Promise<void> {
    const { signal } = this.#ended;
    let told = '';
    while (!signal.aborted)
      try {
        const server = this.#server ?? (await this.#startServer());
        this.#server = server;
        told = '';
        if (signal.aborted) await server.stop();
        const reason = await server.exited;
        if (reason.type !== 'shutdown') this.#options.tell('nats-server has ended, and is started again', true);
        this.#server = undefined;
      } catch (error) {
        const text = errorText(error);
        if (text !== told) this.#options.tell(text, true);
        told = text;
        await pause(this.clock, againMs, signal);
      }
  }

  async #connect(): Promise<NatsConnection> {
    const connection = await connectHost(this.#options.dir);
    const answer = (work: (message: Msg) => unknown) => (error: Error | null, message: Msg) => {
      if (error === null) message.respond(JSON.stringify(replyOf(() => work(message))));
    };
    connection.subscribe('asked.*.*', {
      callback: answer(({ data, subject }) => {
        const [, share = '', may] = subject.split('.');
        return answerMember(this, share, may === 'write' ? 'write' : 'read', JSON.parse(fromUtf8(data)));
      }),
    });
    connection.subscribe(`${joinSubject}*`, {
      callback: answer(({ data, subject }) =>
        answerJoin(this, subject.slice(joinSubject.length), JSON.parse(fromUtf8(data))),
      ),
    });
    await connection.flush();
    return connection;
  }

  async #keepRoom(everyMs: number): Promise<void> {
    const { signal } = this.#ended;
    while (!signal.aborted) {
      await pause(this.clock, everyMs, signal);
      await this.#look();
    }
  }

  async #look(): Promise<void> {
    const { dir, tell } = this.#options;
    const before = this.left;
    try {
      this.#room = await roomIn(dir, this.#file.roomMb);
    } catch (error) {
      tell(`cannot see how much room there is: ${errorText(error)}`, true);
      return;
    }
    if (isLimitWrong(this.#limitMb, this.#room)) {
      this.#limitMb = limitOf(this.#room);
      await this.#server?.stop();
    }
    const { left } = this;
    if (left.isNearlyFull !== before.isNearlyFull) tell(roomText(left, dir), left.isNearlyFull);
  }
}

/** A connection of who runs the server. */
export const connectHost = (dir: string): Promise<NatsConnection> => {
  const { login: seed, port } = readHostFile(dir);
  const servers = `tls://127.0.0.1:${port}`;
  const login = { servers, seed, tls: pinnedTls(authorityOf(dir)), node: 'host', echo: false };
  return connectorOf(login, () => reconnectMs)();
};

/** Where others reach it now, `host:port`. */
export const addressesOf = ({ addresses, port }: HostFile): readonly string[] =>
  (addresses.length > 0 ? addresses : ownAddresses()).map((one) => withPort(one, port));

const giga = 1_073_741_824;
export const roomText = ({ freeBytes, isNearlyFull }: FolderHost['left'], dir: string): string => {
  const left = `${(freeBytes / giga).toFixed(1)} GB`;
  return isNearlyFull
    ? `it can store only ${left} more: make room on the disk of ${dir}, or allow more with --room`
    : `it has room again: ${left}`;
};

const replyOf = (work: () => unknown): unknown => {
  try {
    return work();
  } catch (error) {
    const { code, status } = error instanceof IsochronError ? error : { code: 'INTERNAL', status: 500 };
    return { error: { code, status, message: errorText(error) } };
  }
};
