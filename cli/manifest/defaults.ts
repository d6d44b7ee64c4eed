/**
 * Option defaults that depend on other options, which is why the parser cannot fill them in. Both the help text and the
 * commands read them from here.
 */

/** How long `up -d` waits. Three nodes normally agree within five seconds, but a busy machine can take much longer. */
export const detachTimeoutMsDefault = 60_000;

/**
 * How long `start --wait` waits. It exceeds the supervisor's own start timeout, so that the user sees the node's error
 * rather than a timeout.
 */
export const startTimeoutMsDefault = 90_000;

/** The number of lines that `logs` shows without `--since`. */
export const logLinesDefault = 100;

/** The number of runs that `sim` performs without `--scenario`. */
export const randomRunsDefault = 20;

/** What `up` runs without a directory: the smallest cluster that has a leader election and a device. */
export const defaultTemporaryCluster = { preset: 'lab', validators: 2, devices: 1 } as const;
