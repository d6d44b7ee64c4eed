/** Limits that the command line needs without loading the membership schemas. */

/** Maximum number of link certificates. Every release rejects a membership with a chain of over 32,768 characters. */
export const caLinksMax = 40;
