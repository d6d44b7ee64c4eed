/** Signs memberships that no command would plan, such as those of an earlier release or of a thief. */
import { signNextMembership } from '../../../cluster/files/nextMembership.ts';
import { readSite } from '../../../cluster/membership/undelivered.ts';
import { planChange } from '../../../protocol/membership/plan.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';

type Request = Parameters<typeof signNextMembership>[0] & { readonly isHandOver?: boolean };

/** Signs the current membership again with these fields, whatever they mean. */
export const signFields = ({ isHandOver = false, ...request }: Request, fields: Partial<SnapshotFields>) => {
  const { snapshot } = request.currentMembership;
  const observation = { ...readSite(request.files), directory: { file: request.files.config, stored: snapshot } };
  const plan = planChange(snapshot, { type: 'reissueCertificates' }, observation);
  return signNextMembership(request, { ...plan, isHandOver, fields: { ...plan.fields, ...fields } });
};
