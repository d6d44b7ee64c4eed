/** Manages the tab's connection to the web UI's server, and explains why it is down. */
import { standaloneClusterName } from '../../bus/findProcesses.ts';
import type { ServerInfo, UiRole } from '../../cluster/webUi/tabMessages.ts';
import { errorText } from '../../protocol/errors.ts';
import { socketRefusedText, tokenEndedText } from './accessText.ts';
import { BrowserBus } from './bus.ts';
import { callServer } from './callServer.ts';
import { ClusterSource } from './clusterSource.ts';
import { ClusterWatch } from './overview/clusterWatch.svelte.ts';
import { ConversationWatch } from './sequence/conversationWatch.ts';

export interface Connection {
  readonly bus: BrowserBus;
  readonly source: ClusterSource;
  readonly watch: ClusterWatch;
  /** Applications without a cluster hold no elections, so they have no conversation. */
  readonly messages: ConversationWatch | undefined;
}

const retryMs = 2_000;

const applicationGoneText = 'The application has stopped, or is not responding.';

export class Session {
  serverInfo = $state.raw<ServerInfo>();
  connected = $state.raw<Connection>();
  /** Why the tab gets no data from the cluster or the applications, or an empty string. */
  errorMessage = $state('');
  /** Counts the changes of `errorMessage`, so that a slow diagnosis cannot replace a newer message. */
  #revision = 0;

  constructor() {
    void this.#start();
  }

  async #start(): Promise<void> {
    const { info, problem } = await fetchServerInfo();
    this.serverInfo = info;
    this.#report(problem);
    if (info === undefined) setTimeout(() => void this.#start(), retryMs);
    else if (info.role !== null && (info.cluster !== null || info.server !== undefined))
      this.#connect(info.cluster, info.role);
  }

  #connect(cluster: string | null, role: UiRole): void {
    let isConnected = false;
    const bus: BrowserBus = new BrowserBus(cluster ?? standaloneClusterName, role, {
      onReady: () => {
        isConnected = true;
        this.#report('');
        this.connected ??= createConnection(bus, { isCluster: cluster !== null });
      },
      onClosed: (reason) => {
        const { messages, watch } = this.connected ?? {};
        if (isConnected)
          messages?.conversation.addNote(Date.now(), 'The connection was lost, so messages may be missing');
        if (reason === undefined) void this.#diagnose(isConnected);
        isConnected = false;
        watch?.connection.markLost();
        const peer = cluster === null ? 'application' : 'cluster';
        if (reason !== undefined) this.#report(`The ${peer} cannot be reached: ${reason}. Reconnecting…`);
      },
      onApplications: (count) => {
        this.#report(count === 0 ? applicationGoneText : '');
        if (count === 0) this.connected?.watch.connection.markLost();
      },
    });
  }

  /** A browser does not reveal why a WebSocket was refused, so an ordinary request finds that out. */
  async #diagnose(wasConnected: boolean): Promise<void> {
    const revision = this.#revision;
    const { problem } = await fetchServerInfo();
    if (revision === this.#revision) this.#report(problem || (wasConnected ? '' : socketRefusedText));
  }

  #report(message: string): void {
    this.#revision++;
    this.errorMessage = message;
  }
}

const createConnection = (bus: BrowserBus, { isCluster }: { readonly isCluster: boolean }): Connection => {
  const watch = new ClusterWatch(bus, { hasMembers: isCluster });
  const messages = isCluster ? new ConversationWatch(bus) : undefined;
  return { bus, source: new ClusterSource(bus, watch, { hasLogs: isCluster }), watch, messages };
};

/** `problem` says why this address gives no access to the server, or is empty. */
const fetchServerInfo = (): Promise<{ readonly info?: ServerInfo; readonly problem: string }> =>
  (callServer('about') as Promise<ServerInfo>).then(
    (info) => ({ info, problem: info.role === null ? tokenEndedText : '' }),
    (error: unknown) => ({ problem: errorText(error) }),
  );
