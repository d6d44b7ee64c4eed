/**
 * Builds and parses the NATS subjects `iso.v1.<cluster>.<mode>.…`. The sender's name is always taken from the subject,
 * because the server's permissions enforce that token.
 *
 * The mode is `say` (broadcast), `tell` (unicast), `ask` (request) or `live` (inspection).
 */
import { isName } from '../protocol/roles.ts';
import { BusNameError } from './errors.ts';

/** The one-based position of the sender's name among a request subject's tokens. Service discovery advertises it. */
export const senderTokenPosition = 6;
/**
 * The required prefix of reply subjects. Otherwise, a requester could trick a responder into publishing on any subject
 * in the responder's name.
 */
export const inboxRoot = '_INBOX.';
/** The prefix of the RPC methods that an application's actors may serve and call on the nodes of a cluster. */
export const applicationMethodPrefix = 'app.';

const dottedNamePattern = /^[\w:-]{1,128}\.[\w:-]{1,128}$/;
const actorPattern = /^[\w:-]{1,128}(\/[\w:-]{1,128}){0,7}$/;

/** @throws BusNameError unless `text` matches `[a-z0-9-]{1,32}` */
const checkName = (field: string, text: string): string => {
  if (!isName(text)) throw new BusNameError(field, text, '[a-z0-9-]{1,32}');
  return text;
};

/** @throws BusNameError if `text` is not a valid node name, or is the reserved address `any` */
const checkNodeName = (field: string, text: string): string => {
  if (text === 'any') throw new BusNameError(field, text, 'the name of one node');
  return checkName(field, text);
};

/**
 * Validates a topic or RPC method name, which has two parts separated by a dot, such as `epoch.get`.
 * @throws BusNameError
 */
export const checkDottedName = (field: string, text: string): string => {
  if (!dottedNamePattern.test(text)) throw new BusNameError(field, text, '<concern>.<name>');
  return text;
};

const customSubjectPattern = /^[^\s.*>$][^\s.*>]*(\.[^\s.*>]+)*$/;

/**
 * Validates a custom subject, which must not be a node subject or an inbox.
 * @throws BusNameError
 */
export const checkCustomSubject = (subject: string): string => {
  const isReserved = subject.startsWith('iso.v1.') || subject.startsWith(inboxRoot);
  if (isReserved || !customSubjectPattern.test(subject))
    throw new BusNameError('subject', subject, 'a subject such as shop.price, without * and >');
  return subject;
};

/** @throws BusNameError unless the prefix is a literal subject outside of `iso.` and the server's own subjects */
export const checkInboxPrefix = (prefix: string): string => {
  if (!/^(?!iso(\.|$))[\w-]+(\.[\w-]+)*$/.test(prefix))
    throw new BusNameError('inboxPrefix', prefix, 'a subject such as _INBOX_shop, without * and >');
  return prefix;
};

/** Converts an actor path `a/b` to the tokens `a.b`. @throws BusNameError */
export const actorPathToSubject = (actor: string): string => {
  if (!actorPattern.test(actor))
    throw new BusNameError('actor', actor, 'an actor path such as election or ledger/sync');
  return actor.replaceAll('/', '.');
};

/**
 * Returns the subjects of one node. The returned functions throw BusNameError for an invalid name.
 * @throws BusNameError if the cluster or node name cannot be used in a subject
 */
export const subjectsOf = (cluster: string, node: string, inboxPrefix?: string) => {
  const ownInboxRoot = inboxPrefix === undefined ? inboxRoot : `${checkInboxPrefix(inboxPrefix)}.`;
  checkName('cluster', cluster);
  checkNodeName('node', node);
  const prefix = `iso.v1.${cluster}.`;
  const broadcastSubject = memoizeSubjects((_, topic) => `${prefix}say.${node}.${checkDottedName('topic', topic)}`);
  return {
    prefix,
    live: `${prefix}live.${node}.`,
    unicastPrefix: `${prefix}tell.${node}.`,
    requestPrefix: `${prefix}ask.${node}.`,
    anyRequestPrefix: `${prefix}ask.any.`,
    inbox: `${ownInboxRoot}${node}.`,
    /**
     * Whether a reply may be sent to this subject. That includes private inboxes, which by convention look like
     * `_INBOX_shop`.
     */
    isInbox: (subject: string) =>
      subject.startsWith(inboxRoot) || subject.startsWith(ownInboxRoot) || subject.startsWith('_INBOX_'),
    say: (topic: string) => broadcastSubject('', topic),
    tell: memoizeSubjects(
      (to, topic) => `${prefix}tell.${checkNodeName('to', to)}.${node}.${checkDottedName('topic', topic)}`,
    ),
    ask: memoizeSubjects((to, verb) => `${prefix}ask.${checkName('to', to)}.${node}.${checkDottedName('verb', verb)}`),
    inspectionPrefixOf: (watchedNode: string) => `${prefix}live.${checkNodeName('node', watchedNode)}.`,
    broadcastPattern: (topic: string) => `${prefix}say.*.${checkDottedName('topic', topic)}`,
    unicastPattern: (topic: string) => `${prefix}tell.${node}.*.${checkDottedName('topic', topic)}`,
  };
};
export type Subjects = ReturnType<typeof subjectsOf>;

/** Maximum number of entries in each subject cache. The limit is needed because names may come from untrusted input. */
const cacheSizeMax = 1_024;

/** Caches built subjects. A node uses only a few, and a lookup is ten times faster than building one. */
const memoizeSubjects = (build: (to: string, topic: string) => string): ((to: string, topic: string) => string) => {
  const cache = new Map<string, Map<string, string>>();
  let count = 0;
  return (to, topic) => {
    const cachedSubject = cache.get(to)?.get(topic);
    if (cachedSubject !== undefined) return cachedSubject;
    const subject = build(to, topic);
    if (++count > cacheSizeMax) {
      cache.clear();
      count = 1;
    }
    const topics = cache.get(to) ?? new Map<string, string>();
    cache.set(to, topics.set(topic, subject));
    return subject;
  };
};

/** The sender of a message, and the rest of its subject. */
export interface Sender {
  readonly from: string;
  readonly topic: string;
}
export type SenderReader = (subject: string) => Sender | undefined;

/**
 * Creates a parser for `<from>.<topic>` at offset `start`, which returns undefined if `<from>` is not a node name. It
 * caches the last subject, because consecutive messages often share it.
 */
export const createSenderReader = (start: number): SenderReader => {
  let lastSubject = '';
  let sender: Sender | undefined;
  return (subject) => {
    if (subject !== lastSubject) {
      sender = readSender(subject, start);
      lastSubject = subject;
    }
    return sender;
  };
};

/** Creates a subject parser for custom subjects, which do not contain the sender's name. */
export const createAnonymousSenderReader =
  (topic: string): SenderReader =>
  () => ({ from: '', topic });

const readSender = (subject: string, start: number): Sender | undefined => {
  const end = subject.indexOf('.', start);
  if (end < 0) return undefined;
  const from = subject.slice(start, end);
  return isName(from) && from !== 'any' ? { from, topic: subject.slice(end + 1) } : undefined;
};
