/**
 * Derives a manifest's `typesVersions` from its `exports`. TypeScript ignores `exports` under `moduleResolution: node`
 * (node10), so it needs this second map to find the types of a subpath.
 */

/** @param {Record<string, string | { types: string }>} exports */
export const typesVersionsFor = (exports) => {
  const subpaths = Object.entries(exports).flatMap(([path, target]) =>
    path === '.' || typeof target === 'string' ? [] : [[path.slice('./'.length), [target.types]]],
  );
  return { '*': Object.fromEntries(subpaths) };
};
