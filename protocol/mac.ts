/** Reads, formats and validates MAC addresses. */

/**
 * Matches `02:00:5e:10:00:01`, `02-00-5e-10-00-01`, `0200.5e10.0001`, `02005e-100001` and `02005e100001`. The groups are
 * equally long, so that a spreadsheet's `6000000001.00` is not an address.
 */
const macPattern = /^(?:(?:\w{2}[:.-]){5}\w{2}|(?:\w{4}[:.-]){2}\w{4}|\w{6}[:.-]?\w{6})$/;

/** Returns the MAC address as 12 lower-case hex digits, or undefined if the text is not a MAC address. */
export const readMac = (text: string): string | undefined => {
  const digits = text.replace(/[:.-]/g, '').toLowerCase();
  return macPattern.test(text) && /^[0-9a-f]+$/.test(digits) ? digits : undefined;
};

/** Formats 12 hex digits as `02:00:5e:10:00:01`. */
export const macWithColons = (mac: string): string => mac.replace(/(..)(?=.)/g, '$1:');

/** Returns why the address cannot be a sender's (IEEE 802 multicast, or all zeros), or undefined if it is valid. */
export const validateSenderMac = (mac: string): string | undefined => {
  if (/^0+$/.test(mac)) return 'only zeros';
  return (Number.parseInt(mac.slice(0, 2), 16) & 1) === 0 ? undefined : 'multicast';
};
