import { type LogLevel, logThresholds } from '../../runtime/observability/log/log.ts';
import { UsageError } from '../errors.ts';

/**
 * Returns the log level that `ISOCHRON_LOG_LEVEL` selects.
 * @throws UsageError
 */
export const readLogLevel = (env: Readonly<Record<string, string | undefined>>): LogLevel => {
  const requestedLevel = env.ISOCHRON_LOG_LEVEL || 'info';
  const level = logThresholds.find((threshold) => threshold === requestedLevel);
  if (level === undefined)
    throw new UsageError(`ISOCHRON_LOG_LEVEL: expected one of ${logThresholds.join(', ')}, got '${requestedLevel}'`);
  return level;
};
