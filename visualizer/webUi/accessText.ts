/** What the page says about its address. These texts apply to clusters, applications and synced folders. */

/** What a viewer is told in place of a control. */
export const readOnlyAdvice =
  'This address is read-only. To make changes, run isochron viz with --operator, and open the address that it prints.';

const newAddressAdvice = 'run isochron viz (with --operator to make changes), and open the address that it prints.';

export const serverGoneText = `The connection to the web UI server was lost. If its command has exited, this address has expired: ${newAddressAdvice}`;
export const socketRefusedText =
  'The web UI server responds, but its WebSocket cannot be opened. If you use a proxy, it must forward WebSocket upgrades.';
export const tokenEndedText = `This address has expired, or is incomplete. An address works only while the command that served it is running. For a new one, ${newAddressAdvice}`;
