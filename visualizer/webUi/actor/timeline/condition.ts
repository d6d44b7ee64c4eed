/**
 * A recursive descent parser for breakpoint conditions such as `context.a > 3 && items[0].price == 5`. Conditions are
 * compiled to closures, and never passed to `eval`.
 */

/** The variables available to a condition. Any other name refers to a context field. */
export interface ConditionScope {
  readonly context: unknown;
  readonly event: unknown;
  /** The state value. */
  readonly state: unknown;
  /** Called with the name of each field that is read but does not exist. */
  readonly onMissing?: (name: string) => void;
}

interface Evaluator {
  (scope: ConditionScope): unknown;
  /** The identifier, if the expression consists of nothing else. */
  readonly identifier?: string;
}

interface Condition {
  readonly isTrue: (scope: ConditionScope) => boolean;
  readonly usesEvent: boolean;
  /** Returns the fields that the condition reads but that this context lacks. */
  readonly missingFields: (context: unknown) => readonly string[];
}

/** @throws ConditionError if the text has a syntax error */
export const parseCondition = (text: string): Condition => {
  const tokens = new TokenStream(text);
  const evaluate = parseOr(tokens);
  const trailingToken = tokens.next;
  if (trailingToken !== undefined) throw new ConditionError(`unexpected '${trailingToken}'`);
  return {
    isTrue: (scope) => Boolean(evaluate(scope)),
    usesEvent: tokens.variableNames.includes('event'),
    missingFields: (context) => {
      const missingNames: string[] = [];
      evaluate({ context, event: undefined, state: undefined, onMissing: (name) => missingNames.push(name) });
      return missingNames;
    },
  };
};

class ConditionError extends Error {}

// ── Tokenizer ───────────────────────────────────────────────────────────────

/** Matches one token. The capture groups are a number, a quoted string, an identifier and an operator. */
const tokenPattern =
  /\s*(?:(\d+(?:\.\d+)?(?:e[+-]?\d+)?)|("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')|([\p{L}_$][\p{L}\p{N}_$]*)|([=!]==?|[<>]=?|&&|\|\||[?!.()[\]=+\-*/%]))/uy;

type TokenKind = 'number' | 'string' | 'name' | 'operator';

class TokenStream {
  readonly #tokens: readonly { readonly kind: TokenKind; readonly text: string }[];
  #index = 0;
  readonly variableNames: string[] = [];

  constructor(text: string) {
    const tokens: { kind: TokenKind; text: string }[] = [];
    tokenPattern.lastIndex = 0;
    for (const end = text.trimEnd().length; tokenPattern.lastIndex < end; ) {
      const from = tokenPattern.lastIndex;
      const [, number, stringLiteral, name, operator] = tokenPattern.exec(text) ?? [];
      if (number !== undefined) tokens.push({ kind: 'number', text: number });
      else if (stringLiteral !== undefined) tokens.push({ kind: 'string', text: stringLiteral });
      else if (name !== undefined) tokens.push({ kind: 'name', text: name });
      else if (operator !== undefined) tokens.push({ kind: 'operator', text: operator });
      else throw new ConditionError(`unexpected '${text.slice(from).trim()[0]}'`);
    }
    this.#tokens = tokens;
  }

  get next(): string | undefined {
    return this.#tokens[this.#index]?.text;
  }

  /** Consumes and returns the next token if it is one of these operators. */
  consumeOperator(...operators: readonly string[]): string | undefined {
    const { kind, text = '' } = this.#tokens[this.#index] ?? {};
    if (kind !== 'operator' || !operators.includes(text)) return undefined;
    this.#index += 1;
    return text;
  }

  consume(kind: TokenKind): string | undefined {
    const token = this.#tokens[this.#index];
    if (token?.kind !== kind) return undefined;
    this.#index += 1;
    return token.text;
  }

  /** @throws ConditionError if the next token is anything else */
  expect(operator: string): void {
    if (this.consumeOperator(operator) === undefined) throw this.syntaxError(`'${operator}'`);
  }

  syntaxError(expected: string): ConditionError {
    return new ConditionError(
      `expected ${expected} ${this.next === undefined ? 'at the end' : `before '${this.next}'`}`,
    );
  }
}

// ── Grammar ─────────────────────────────────────────────────────────────────

type Parser = (tokens: TokenStream) => Evaluator;
type BinaryOperator = (left: Evaluator, right: Evaluator) => Evaluator;

/** Builds a precedence level of left-associative binary operators. */
const binaryPrecedenceLevel =
  (parseOperand: Parser, operators: Readonly<Record<string, BinaryOperator>>): Parser =>
  (tokens) => {
    let left = parseOperand(tokens);
    for (;;) {
      const combine = operators[tokens.consumeOperator(...Object.keys(operators)) ?? ''];
      if (combine === undefined) return left;
      left = combine(left, parseOperand(tokens));
    }
  };

const binaryOperator =
  (combine: (leftValue: unknown, rightValue: unknown) => unknown): BinaryOperator =>
  (left, right) =>
  (scope) =>
    combine(left(scope), right(scope));

/** Compares only numbers with numbers and strings with strings, because `null < 3` is true in JavaScript. */
const comparisonOperator = (isTrue: (leftValue: number, rightValue: number) => boolean): BinaryOperator =>
  binaryOperator((leftValue, rightValue) => {
    const left = coerceForComparison(leftValue, rightValue);
    const right = coerceForComparison(rightValue, leftValue);
    return typeof left === typeof right && /number|string/.test(typeof left) && isTrue(left as number, right as number);
  });

/** Bigints arrive as strings, so a string is converted when it is compared with a number. */
const coerceForComparison = (value: unknown, counterpart: unknown): unknown =>
  typeof value === 'string' && typeof counterpart === 'number' && value.trim() !== '' ? Number(value) : value;

const arithmeticOperator = (result: (a: number, b: number) => number): BinaryOperator =>
  binaryOperator((a, b) => (typeof a === 'number' && typeof b === 'number' ? result(a, b) : undefined));

/** Compares loosely, so that `5` equals `'5'`. A missing value equals only `null` and `undefined`. */
const looselyEquals = (a: unknown, b: unknown): boolean =>
  (a ?? null) === (b ?? null) || (a != null && b != null && String(a) === String(b));

/** An unquoted name on the right, as in `status == paid`, is a string unless the context has a field of that name. */
const equalsOperator: BinaryOperator = (left, right) => (scope) => {
  const rightValue = right.identifier === undefined ? right(scope) : readField(scope.context, right.identifier);
  return looselyEquals(left(scope), rightValue === undefined ? right.identifier : rightValue);
};
const notEqualsOperator: BinaryOperator = (left, right) => {
  const isEqual = equalsOperator(left, right);
  return (scope) => !isEqual(scope);
};

const parsePrimary: Parser = (tokens) => {
  const number = tokens.consume('number');
  if (number !== undefined) return () => Number(number);
  const stringLiteral = tokens.consume('string');
  if (stringLiteral !== undefined) {
    const text = stringLiteral.slice(1, -1).replace(/\\(.)/g, '$1');
    return () => text;
  }
  if (tokens.consumeOperator('(') !== undefined) {
    const operand = parseOr(tokens);
    tokens.expect(')');
    return parseMemberAccess(operand, tokens);
  }
  const name = tokens.consume('name');
  if (name === undefined) throw tokens.syntaxError('a value');
  tokens.variableNames.push(name);
  return parseMemberAccess(variableEvaluator(name), tokens);
};

const constants: Readonly<Record<string, unknown>> = { true: true, false: false, null: null, undefined };

const variableEvaluator = (name: string): Evaluator => {
  if (Object.hasOwn(constants, name)) return () => constants[name];
  if (name === 'context') return ({ context }) => readField(context, name) ?? context;
  if (name === 'event' || name === 'state') return (scope) => readField(scope.context, name) ?? scope[name];
  return Object.assign((scope: ConditionScope) => readFieldOrReport(scope, scope.context, name), { identifier: name });
};

/** Parses member access after a value: `.name`, `?.name`, `[0]` and `['a name']`. */
const parseMemberAccess = (from: Evaluator, tokens: TokenStream): Evaluator => {
  const isOptional = tokens.consumeOperator('?') !== undefined;
  if (tokens.consumeOperator('.') !== undefined && tokens.next !== '[') {
    const name = tokens.consume('name') ?? tokens.consume('number');
    if (name === undefined) throw tokens.syntaxError('a field');
    return parseMemberAccess((scope) => readFieldOrReport(scope, from(scope), name), tokens);
  }
  if (tokens.consumeOperator('[') !== undefined) {
    const key = parseOr(tokens);
    tokens.expect(']');
    return parseMemberAccess((scope) => readFieldOrReport(scope, from(scope), String(key(scope))), tokens);
  }
  if (isOptional) throw tokens.syntaxError("'.'");
  return from;
};

const readFieldOrReport = ({ onMissing }: ConditionScope, value: unknown, name: string): unknown => {
  const field = readField(value, name);
  if (field === undefined && value !== undefined) onMissing?.(name);
  return field;
};

/** Reads only own properties, and the length of strings and arrays. */
const readField = (value: unknown, name: string): unknown => {
  if (name === 'length' && typeof value === 'string') return value.length;
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? Reflect.get(value, name)
    : undefined;
};

const parseUnary: Parser = (tokens) => {
  const operator = tokens.consumeOperator('!', '-');
  if (operator === undefined) return parsePrimary(tokens);
  const operand = parseUnary(tokens);
  return operator === '!' ? (scope) => !operand(scope) : (scope) => -Number(operand(scope));
};
const parseProduct = binaryPrecedenceLevel(parseUnary, {
  '*': arithmeticOperator((a, b) => a * b),
  '/': arithmeticOperator((a, b) => a / b),
  '%': arithmeticOperator((a, b) => a % b),
});
const parseSum = binaryPrecedenceLevel(parseProduct, {
  '+': arithmeticOperator((a, b) => a + b),
  '-': arithmeticOperator((a, b) => a - b),
});
const parseComparison = binaryPrecedenceLevel(parseSum, {
  '<': comparisonOperator((a, b) => a < b),
  '<=': comparisonOperator((a, b) => a <= b),
  '>': comparisonOperator((a, b) => a > b),
  '>=': comparisonOperator((a, b) => a >= b),
});
const parseEquality = binaryPrecedenceLevel(parseComparison, {
  '=': equalsOperator,
  '==': equalsOperator,
  '===': equalsOperator,
  '!=': notEqualsOperator,
  '!==': notEqualsOperator,
});
// Both sides are always evaluated, so that a missing field on the right is noticed too.
const parseAnd = binaryPrecedenceLevel(parseEquality, { '&&': binaryOperator((a, b) => a && b) });
const parseOr: Parser = binaryPrecedenceLevel(parseAnd, { '||': binaryOperator((a, b) => a || b) });
