/**
 * The contract tests for `DatagramTransport`, the broadcast transport. They run against both the UDP and the in-memory
 * implementation.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { DatagramTransport } from '../../../bus/udp.ts';
import { until } from '../until.ts';

/** Opens another node's endpoint on the same broadcast medium. */
export type OpenDatagramTransport = () => Promise<DatagramTransport>;

const datagramBytesMax = 65_507;

export const datagramTransportContract = (name: string, open: OpenDatagramTransport): void => {
  describe(`${name} as a broadcast transport`, () => {
    let radios: DatagramTransport[];
    let received: Uint8Array[][];
    const listen = async (): Promise<DatagramTransport> => {
      const air = await open();
      const inbox: Uint8Array[] = [];
      air.hear((datagram) => void inbox.push(datagram));
      radios.push(air);
      received.push(inbox);
      return air;
    };
    /** Broadcasts a marker and resolves when every listener has received it, and therefore all earlier datagrams. */
    const settled = async (sender: DatagramTransport, inboxes: readonly Uint8Array[][]): Promise<void> => {
      const marker = Uint8Array.of(0xff, 0xff);
      sender.broadcast(marker);
      await until('the last datagram', () => inboxes.every((inbox) => inbox.at(-1)?.[0] === 0xff) || undefined);
      for (const inbox of inboxes) inbox.pop();
    };

    beforeEach(async () => {
      radios = [];
      received = [];
      await listen();
      await listen();
    });
    afterEach(async () => {
      await Promise.all(radios.map((air) => air.close()));
    });

    const bytes = Uint8Array.of(1, 0, 255);

    it('delivers a datagram unchanged to every listener, including the sender', async () => {
      const [sender] = radios as [DatagramTransport, DatagramTransport];
      sender.broadcast(bytes);
      await settled(sender, received);
      expect(received).toEqual([[bytes], [bytes]]);
    });

    it('is not affected by later changes to the sent buffer', async () => {
      const [sender] = radios as [DatagramTransport, DatagramTransport];
      const reused = Uint8Array.from(bytes);
      sender.broadcast(reused);
      await settled(sender, received);
      reused.fill(7);
      expect(received[1]).toEqual([bytes]);
    });

    it('silently drops a datagram that is too large', async () => {
      const [sender] = radios as [DatagramTransport, DatagramTransport];
      sender.broadcast(new Uint8Array(datagramBytesMax + 1));
      await settled(sender, received);
      expect(received).toEqual([[], []]);
    });

    it('does not deliver to a listener that unsubscribed', async () => {
      const [sender, peer] = radios as [DatagramTransport, DatagramTransport];
      const unsubscribed: Uint8Array[] = [];
      const stop = peer.hear((datagram) => void unsubscribed.push(datagram));
      stop();
      sender.broadcast(bytes);
      await settled(sender, received);
      expect(unsubscribed).toEqual([]);
    });

    it('neither sends nor receives after close, and can be closed twice', async () => {
      const [sender, peer] = radios as [DatagramTransport, DatagramTransport];
      await peer.close();
      await peer.close();
      peer.broadcast(bytes);
      sender.broadcast(bytes);
      await settled(sender, received.slice(0, 1));
      expect(received).toEqual([[bytes], []]);
    });
  });
};
