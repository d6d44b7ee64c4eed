/** Returns whether a node's `hardware.source` names an ES module, rather than a device, a recording or a URL. */
export const isSourceModule = (source: string): boolean => /\.m?[jt]s$/.test(source) && !/^[a-z_]+:/.test(source);
