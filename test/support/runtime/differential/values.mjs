/**
 * Builds values and errors from recipes, which are plain data and so reach any thread or process unchanged. The shapes
 * are those that HTTP clients, database drivers, gRPC and Node.js itself produce.
 */
import { Socket } from 'node:net';
import { types } from 'node:util';
import { runInNewContext } from 'node:vm';

const realmSource = '({ Object, Array, Date, Map, Set, Uint8Array, Error, TypeError, RangeError, AggregateError })';
/** Under Jest, the results of `response.json()` and Node's errors come from another realm like this one. */
const otherRealm = runInNewContext(realmSource);

export const secret = 'hunter2-0123456789abcdef';

/** The places in which HTTP clients leave credentials, each with what remains of it in the store. */
export const credentials = {
  header: (text) => ({ Accept: 'text/plain', Authorization: text === secret ? `Basic ${text}` : text }),
  cookies: (text) => ({ 'set-cookie': [text === secret ? `session=${text}` : text] }),
  apiKey: (text) => ({ 'X-Api-Key': text }),
  login: (text) => ({ username: 'shop', password: text }),
  rawHeaders: (text) => ['Host', 'shop.example', 'Cookie', text],
  url: (text) => `https://shop.example/charge?api_key=${text}&amount=5`,
  form: (text) => `grant_type=refresh&client_secret=${text}`,
  rawRequest: (text) => `POST / HTTP/1.1\r\nAuthorization: ${text === secret ? `Basic ${text}` : text}\r\nHost: shop`,
};

const unstorables = { function: () => () => {}, symbol: () => Symbol('mark'), socket: () => new Socket() };
export const unstorableKinds = [...Object.keys(unstorables), 'cycle', 'getter'];

const addFields = (target, fields, form, realm) => {
  for (const [name, recipe] of Object.entries(fields)) {
    if (recipe.kind !== 'unstorable') target[name] = build(recipe, form, realm);
    else if (form !== 'original') continue;
    else if (recipe.what === 'cycle') target[name] = target;
    else if (recipe.what === 'getter') Object.defineProperty(target, name, { get: () => target.is.not.there });
    else target[name] = unstorables[recipe.what]();
  }
  return target;
};

const buildError = (recipe, form, realm) => {
  const options = recipe.cause === undefined ? undefined : { cause: build(recipe.cause, form, realm) };
  const members = recipe.members?.map((member) => build(member, form, realm));
  const LibraryError = class extends realm[members === undefined ? recipe.base : 'AggregateError'] {
    get statusCode() {
      return recipe.statusCode;
    }
  };
  const error = new LibraryError(...(members === undefined ? [] : [members]), recipe.message, options);
  if (recipe.name !== undefined) error.name = recipe.name;
  return addFields(error, recipe.fields, form, realm);
};

/**
 * @param form `original` is what the library creates. `sent` and `stored` are what must remain of it as a thrown value
 * after a pool or a store.
 */
export const build = (recipe, form, outerRealm = globalThis) => {
  const realm = recipe.isForeign && form === 'original' ? otherRealm : outerRealm;
  const items = () => recipe.items.map((item) => build(item, form, realm));
  switch (recipe.kind) {
    case 'primitive':
      return recipe.value;
    case 'date':
      return new realm.Date(recipe.ms);
    case 'bytes':
      return recipe.isBuffer ? Buffer.from(recipe.bytes) : new realm.Uint8Array(recipe.bytes);
    case 'list':
      return realm.Array.from(items());
    case 'set':
      return new realm.Set(items());
    case 'map':
      return new realm.Map(items().map((item, index) => [`key ${index}`, item]));
    case 'object':
      return addFields(new realm.Object(), recipe.fields, form, realm);
    case 'credentials':
      return credentials[recipe.place](form === 'stored' ? '[redacted]' : secret);
    case 'domException':
      return new DOMException(recipe.message, 'TimeoutError');
    default:
      return buildError(recipe, form, realm);
  }
};

const builtInNameOf = (error) => {
  for (let prototype = Object.getPrototypeOf(error); ; prototype = Object.getPrototypeOf(prototype))
    if (prototype.constructor.name !== 'LibraryError') return prototype.constructor.name;
};

const describeFields = (object, names = Object.keys(object)) =>
  Object.fromEntries(names.map((name) => [name, describe(object[name])]));

/** Returns what a program can observe of a value, apart from its realm and its stack. */
export const describe = (value) => {
  if (typeof value !== 'object' || value === null) return value;
  if (types.isNativeError(value) || value instanceof Error) {
    // Structured clone cannot create a `DOMException`, so only its name is compared.
    const className = value.name === 'TimeoutError' ? 'Error' : builtInNameOf(value);
    const names = [...Object.keys(value), 'name', 'message', 'cause', 'errors', 'statusCode'];
    return { error: className, ...describeFields(value, names) };
  }
  if (types.isDate(value)) return { date: value.getTime() };
  if (types.isUint8Array(value)) return { bytes: [...value], isBuffer: Buffer.isBuffer(value) };
  if (types.isMap(value)) return { map: Array.from(value, describe) };
  if (types.isSet(value)) return { set: Array.from(value, describe) };
  return Array.isArray(value) ? Array.from(value, describe) : describeFields(value);
};
