/** A write of a forced deletion may time out and still reach the server much later. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import { shardNames } from '../../../../storage/commitLog/names.ts';
import { shardOf } from '../../../../storage/distributed/layout.ts';
import { getBallast } from '../../../../storage/distributed/space/ballast.ts';
import { forcedDeletion } from '../../../../storage/distributed/space/forcedDeletion.ts';
import { onMemoryBroker } from '../../../support/durable/brokerScenario.ts';
import { unobserved } from '../../../support/durable/memoryBroker.ts';

const address = { cluster: 'local', name: 'order' };

test('writes that arrive after the erasure leave no unreadable record', () =>
  onMemoryBroker(undefined, async ({ clock, connect, server }) => {
    const { records: config, record } = shardNames(address, shardOf('a'));
    const subject = record('a');
    server.create(config, false);
    const broker = connect();
    const stream = broker.stream(config.name);
    await stream.append({ subject, data: utf8('a record') });
    const context = { broker, address, clock, observer: unobserved };
    vi.spyOn(getBallast(context), 'isExhausted').mockResolvedValue(true);
    vi.spyOn(broker, 'stream').mockReturnValue(stream);
    const append = vi.spyOn(stream, 'append');
    const deleteRecord = forcedDeletion(context, () => ({ stream: config.name, subject }));
    const fail = () => Promise.reject(new Error('full'));
    await expect(deleteRecord('a', fail, () => false)).rejects.toThrow('full');
    const placeholder = await stream.last(subject);
    expect(placeholder?.data).toHaveLength(1);

    await stream.remove(placeholder?.seq ?? 0);
    await Promise.allSettled([...append.mock.calls].map((call) => stream.append(...call)));
    expect((await stream.last(subject))?.data).toHaveLength(0);
  }));
