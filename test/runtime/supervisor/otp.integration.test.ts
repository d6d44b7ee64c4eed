/**
 * Runs the OTP shutdown cases with threads and processes. isolatedUnit.integration.test.ts covers their startup, and
 * `npm run test:long` runs every OTP case with them.
 */
// @module-tag slow
import { testIsolated } from '../../otp/isolated.ts';
import { stop } from '../../otp/stop.ts';

const short = /^sup_stop_(timeout|brutal_kill|non_shutdown_exit_dynamic):/;

testIsolated({ Stop: Object.fromEntries(Object.entries(stop).filter(([name]) => short.test(name))) });
