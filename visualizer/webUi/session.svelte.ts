/** Manages authentication and the connection to the cluster. */
import { standaloneClusterName } from '../../bus/findProcesses.ts';
import { retryAcrossReloads } from '../../bus/nats/reloads.ts';
import { errorText } from '../../protocol/errors.ts';
import { BrowserBus, type ConnectionState, type UiCredentials } from './bus.ts';
import { ClusterSource } from './clusterSource.ts';
import { ClusterWatch } from './overview/clusterWatch.svelte.ts';
import { ConversationWatch } from './sequence/conversationWatch.ts';

/** The server's `/about` response, which needs no authentication. */
interface ServerInfo {
  readonly version: string;
  readonly cluster: string | null;
  /** The public system key, which authorises the cluster's administrator. */
  readonly systemKey: string | null;
  /** The validators that store the cluster's JetStream data. */
  readonly jetStreamNodes: readonly string[];
  /** The address of a plain NATS server, if the UI was started without a cluster. */
  readonly server?: string;
  /** The inbox prefix to use on a plain NATS server, whose permissions may restrict reply subjects. */
  readonly inboxPrefix?: string;
  /** Whether the UI shows synced folders. */
  readonly hasFolders: boolean;
}

export interface Connection {
  readonly bus: BrowserBus;
  readonly source: ClusterSource;
  readonly watch: ClusterWatch;
  /** Applications without a cluster hold no elections, so they have no conversation. */
  readonly messages: ConversationWatch | undefined;
}

const retryMs = 2_000;

export class Session {
  serverInfo = $state.raw<ServerInfo>();
  connected = $state.raw<Connection>();
  /** The connection error, or an empty string. */
  errorMessage = $state('');
  #attempt = 0;

  constructor() {
    void this.#loadServerInfo();
    addEventListener('hashchange', () => void this.#reloadIfServerChanged());
  }

  /**
   * Connects with these credentials, replacing any previous connection. Network errors are retried, but a rejected key
   * is not.
   */
  async logIn(login: UiCredentials): Promise<void> {
    const attempt = ++this.#attempt;
    const { cluster = null, server, inboxPrefix } = this.serverInfo ?? {};
    if (cluster === null && server === undefined) return;
    this.errorMessage = '';
    const onChange = (connectionState: ConnectionState): void => {
      if (attempt !== this.#attempt) return;
      if (connectionState !== 'up') this.connected?.watch.connection.markLost();
      if (connectionState === 'interrupted')
        this.connected?.messages?.conversation.addNote(
          Date.now(),
          'The connection was lost, so messages may be missing',
        );
      // Log in again after the connection closes. If a new cluster now rejects the key, this shows the login error.
      if (connectionState === 'ended') void this.logIn(login);
    };
    try {
      const connect = () => BrowserBus.connect(cluster ?? standaloneClusterName, login, onChange, inboxPrefix);
      const bus = await retryAcrossReloads(connect, isAuthError);
      if (attempt !== this.#attempt) return void bus.close();
      this.#close();
      const watch = new ClusterWatch(bus, { hasMembers: cluster !== null });
      const messages = cluster === null ? undefined : new ConversationWatch(bus);
      this.connected = { bus, source: new ClusterSource(bus, watch, { hasLogs: cluster != null }), watch, messages };
    } catch (error) {
      if (attempt !== this.#attempt) return;
      this.errorMessage = connectionErrorText(error);
      if (!isAuthError(error)) setTimeout(() => attempt === this.#attempt && void this.logIn(login), retryMs);
    }
  }

  #close(): void {
    const { connected } = this;
    connected?.watch.close();
    void connected?.bus.close();
  }

  /**
   * Reloads the page if a different web UI server now listens on this port. The new server's URL may differ only in the
   * fragment, in which case the browser does not reload by itself.
   */
  async #reloadIfServerChanged(): Promise<void> {
    // The views report an unreachable server themselves.
    const current = await fetchServerInfo().catch(() => undefined);
    if (current && this.serverInfo && JSON.stringify(current) !== JSON.stringify(this.serverInfo)) location.reload();
  }

  async #loadServerInfo(): Promise<void> {
    try {
      this.serverInfo = await fetchServerInfo();
      this.errorMessage = '';
    } catch {
      this.errorMessage = 'The web UI server is not responding. Is isochron still running?';
      setTimeout(() => void this.#loadServerInfo(), retryMs);
    }
  }
}

const fetchServerInfo = async (): Promise<ServerInfo> => (await (await fetch('about')).json()) as ServerInfo;

const isAuthError = (error: unknown): boolean => /authorization|nkey|seed|checksum/i.test(errorText(error));

const connectionErrorText = (error: unknown): string =>
  isAuthError(error)
    ? 'The cluster rejected this key. It may have been replaced, or belong to another cluster. Open the latest URL printed by isochron.'
    : 'The cluster is unreachable. Reconnecting…';
