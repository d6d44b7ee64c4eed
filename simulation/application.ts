/** Runs an application's actors on simulated nodes, and reports their crashes. */
import type { NodeChildren } from '../actors/application/api.ts';
import { defineApplication } from '../actors/application/supervisor.ts';
import type { NodeMaterial } from '../protocol/material.ts';
import { describeExit } from '../runtime/core/child/exitReason.ts';
import { type ChildDefinition, subtreeNamesOf } from '../runtime/supervisor/tree.ts';
import type { System } from '../runtime/system/system.ts';

/** Returns the application's supervisor for a simulated node, or undefined if that node runs none of its actors. */
export const defineSimulatedApplication = (
  listChildren: NodeChildren | undefined,
  node: NodeMaterial,
): ChildDefinition | undefined => {
  const application = listChildren && defineApplication(listChildren, node);
  return application && withoutIsolation(application);
};

/** Makes every actor in the subtree run inline, because threads and child processes cannot run in virtual time. */
const withoutIsolation = (child: ChildDefinition): ChildDefinition => {
  if (child.kind === 'program') return child;
  if (child.kind === 'actor') {
    const { promoteAfter: _, ...options } = child.options;
    return { ...child, options: { ...options, isolation: 'inline' } };
  }
  const { children, template } = child.definition;
  const inlinedChildren = {
    children: children.map(withoutIsolation),
    template: template && withoutIsolation(template),
  };
  return { ...child, definition: { ...child.definition, ...inlinedChildren } };
};

/**
 * Error codes that injected faults cause in durable actors (a full disk, or a kill during a write). They do not count
 * as application crashes.
 */
const injectedErrorCodes: ReadonlySet<string> = new Set(['STORE_FULL', 'KILLED']);

/** Calls `report` whenever one of the application's actors crashes with an error that no injected fault caused. */
export const watchApplicationCrashes = (
  system: System,
  application: ChildDefinition,
  report: (crash: string) => void,
): void => {
  for (const name of subtreeNamesOf(application))
    system.notices.hear(system.idOf(name), (notice) => {
      if (notice.type === 'ended' && notice.reason.type === 'error' && !injectedErrorCodes.has(notice.reason.code))
        report(`${notice.id}: ${describeExit(notice.reason)}`);
    });
};
