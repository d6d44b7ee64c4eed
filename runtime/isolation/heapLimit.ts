/** Finds the Node.js options that take precedence over a guest's `heapMb`. */

/** V8's options apply to every thread of a process, and replace the limits that a thread was created with. */
const threadOverrides = ['--max-old-space-size', '--max-old-space-size-percentage', '--max-heap-size'];
/** A process gets its own `--max-old-space-size`, which replaces an inherited one. */
const processOverrides = threadOverrides.slice(1);

/**
 * Returns the option, with its value, that overrides `heapMb`, if there is one.
 * @param nodeOptions the words of `NODE_OPTIONS`, followed by the options on the command line
 */
export const findHeapOverride = (
  isolation: 'thread' | 'process',
  heapMb: number,
  nodeOptions = [...(process.env.NODE_OPTIONS ?? '').split(/\s+/), ...process.execArgv],
): string | undefined => {
  const values = new Map<string, string>();
  for (const [index, word] of nodeOptions.entries()) {
    const [name = '', value = nodeOptions[index + 1] ?? ''] = word.replaceAll('"', '').split('=');
    values.set(name.replaceAll('_', '-'), value);
  }
  return (isolation === 'thread' ? threadOverrides : processOverrides)
    .filter((name) => Number(values.get(name)) > 0)
    .map((name) => `${name}=${values.get(name)}`)
    .find((option) => option !== `--max-old-space-size=${heapMb}`);
};
