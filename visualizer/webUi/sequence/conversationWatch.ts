/**
 * Feeds the cluster's sequence diagram. Election messages are copied to the browser by the NATS server, which costs
 * the nodes nothing, so they are recorded from the moment that the page connects. The nodes' states are read only
 * while the diagram is open.
 */
import { askVerb } from '../../../bus/askVerb.ts';
import { isRemoteDevice, type NodeView } from '../../../cluster/status/view.ts';
import { ignoreIsochronError } from '../../../protocol/errors.ts';
import { WireError } from '../../../protocol/tlv.ts';
import { decodeMessage } from '../../../protocol/wire.ts';
import type { BrowserBus, MessageFilter } from '../bus.ts';
import { Conversation } from './conversation.ts';
import { laneActorOf, stateChangesOf } from './stateChanges.ts';

/** The number of recorded steps that a repeated request, or one to a remote device, reads. It covers a whole election. */
const recentStepsMax = 12;

export class ConversationWatch {
  readonly conversation = new Conversation();
  readonly #bus: BrowserBus;
  /** Whether the NATS server refuses to copy unicast messages, because it has the permissions of an earlier version. */
  isUnicastDenied = false;

  /** The subscriptions end when the bus is closed. */
  constructor(bus: BrowserBus) {
    this.#bus = bus;
    this.conversation.addNote(Date.now(), 'Messages are recorded from here on, while this page is open');
    this.#observe({ mode: 'say', topic: 'election.*' });
    this.#observe({ mode: 'say', topic: 'beacon.beacon' });
    this.#observe({ mode: 'tell', topic: 'election.*' });
  }

  /** Adds the state changes in a node's flight recorder. Returns false if the node did not reply. */
  async readStates(node: NodeView, { isFirstRead }: { readonly isFirstRead: boolean }): Promise<boolean> {
    if (node.aheadMs !== undefined) this.conversation.nodeClocks.measure(node.name, node.aheadMs);
    const request = { id: laneActorOf(node), ...((!isFirstRead || isRemoteDevice(node)) && { limit: recentStepsMax }) };
    // The diagram already shows that a node is down.
    const history = await askVerb(this.#bus, node.name, 'actor.history', request).catch(ignoreIsochronError);
    for (const change of stateChangesOf(node, history?.steps ?? [])) this.conversation.addStateChange(change);
    return history !== undefined;
  }

  #observe(filter: MessageFilter): void {
    const onMessage = (from: string, to: string | undefined, bytes: Uint8Array): void => {
      try {
        this.conversation.receive({ atMs: Date.now(), from, to, message: decodeMessage(bytes) });
      } catch (error) {
        // Nodes drop malformed messages too, so they are not part of the conversation.
        if (!(error instanceof WireError)) throw error;
      }
    };
    this.#bus.observe(filter, onMessage, () => {
      this.isUnicastDenied = true;
    });
  }
}
