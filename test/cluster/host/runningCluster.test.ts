/** When the nodes of a cluster count as agreeing. */

import { describe, expect, it } from 'vitest';
import { findAgreement } from '../../../cluster/host/runningCluster.ts';
import type { TimedEpoch } from '../../../cluster/status/view.ts';
import { epochOf } from '../../support/cluster/clusterViews.ts';

describe('agreementOf', () => {
  it('returns the leader, term and epoch when all nodes are synchronised and report the same ones', () => {
    expect(findAgreement([epochOf(), epochOf({ offsetMs: 3 })])).toEqual({
      epoch: 7,
      term: 258,
      leader: 'validator-2',
    });
  });

  it.each<[string, (TimedEpoch | undefined)[]]>([
    ['there are no nodes', []],
    ['a node does not reply', [epochOf(), undefined]],
    ['the first node does not reply', [undefined, epochOf()]],
    ['a node is not synchronised', [epochOf(), epochOf({ synchronized: false })]],
    ['a node is an epoch ahead', [epochOf(), epochOf({ epoch: 8 })]],
    ['a node follows a different leader', [epochOf(), epochOf({ clusterHead: 'validator-1' })]],
    ['no node knows a leader', [epochOf({ clusterHead: null }), epochOf({ clusterHead: null })]],
  ])('returns undefined when %s', (_, replies) => {
    expect(findAgreement(replies)).toBeUndefined();
  });
});
