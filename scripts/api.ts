/**
 * Generates docs/api.md from the types and doc comments of the package's entry points. Each function's example is taken
 * from the matching section of `examples/api/<entry point>.mjs`, which the tests run.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { repositoryRoot } from './repositoryRoot.ts';

/** The package's entry points and their source files, in page order. */
export const entryPoints = {
  isochron: 'index.ts',
  'isochron/actor': 'runtime/actor.ts',
  'isochron/remote': 'client/remote/index.ts',
  'isochron/inspect': 'client/inspect.ts',
  'isochron/node': 'actors/application/index.ts',
  'isochron/client': 'client/index.ts',
  'isochron/wire': 'client/wire.ts',
  'isochron/delivery': 'client/delivery/index.ts',
  'isochron/hardware': 'hardware/index.ts',
  'isochron/ledger': 'actors/ledger/index.ts',
  'isochron/simulation': 'simulation/index.ts',
} as const;
type EntryPoint = keyof typeof entryPoints;

// ── Exports ─────────────────────────────────────────────────────────────────

type Declaration =
  | ts.ClassDeclaration
  | ts.FunctionDeclaration
  | ts.InterfaceDeclaration
  | ts.TypeAliasDeclaration
  | ts.VariableDeclaration;

const sources = new Map<string, ts.SourceFile>();
const sourceOf = (file: string): ts.SourceFile => {
  const known = sources.get(file);
  if (known !== undefined) return known;
  const source = ts.createSourceFile(
    file,
    readFileSync(join(repositoryRoot, file), 'utf8'),
    ts.ScriptTarget.Latest,
    true,
  );
  sources.set(file, source);
  return source;
};

const isExported = (statement: ts.Statement): boolean =>
  ts.canHaveModifiers(statement) &&
  ts.getModifiers(statement)?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword) === true;

const declaredIn = (statement: ts.Statement): readonly Declaration[] => {
  if (ts.isVariableStatement(statement)) return statement.declarationList.declarations;
  const isOne =
    ts.isClassDeclaration(statement) ||
    ts.isFunctionDeclaration(statement) ||
    ts.isInterfaceDeclaration(statement) ||
    ts.isTypeAliasDeclaration(statement);
  return isOne ? [statement] : [];
};

const nameOf = ({ name }: Declaration): string => name?.getText() ?? '';

/** Returns a file's exports by name, including re-exports from other files in the repository. */
const exportsOf = (file: string): ReadonlyMap<string, Declaration> => {
  const found = new Map<string, Declaration>();
  for (const statement of sourceOf(file).statements) {
    if (isExported(statement)) for (const one of declaredIn(statement)) found.set(nameOf(one), one);
    if (!ts.isExportDeclaration(statement) || statement.moduleSpecifier === undefined) continue;
    const from = join(dirname(file), (statement.moduleSpecifier as ts.StringLiteral).text);
    const { exportClause } = statement;
    if (exportClause === undefined) for (const [name, one] of exportsOf(from)) found.set(name, one);
    else if (ts.isNamedExports(exportClause))
      for (const { name, propertyName } of exportClause.elements) {
        const one = exportsOf(from).get((propertyName ?? name).text);
        if (one !== undefined) found.set(name.text, one);
      }
  }
  return found;
};

// ── Text ────────────────────────────────────────────────────────────────────

const oneLine = (text: string): string =>
  text
    .replace(/```[\s\S]*?```/g, '')
    .replace(/\s+/g, ' ')
    .trim();
const code = (text: string): string => `\`${oneLine(text).replaceAll('|', '\\|')}\``;

/** Returns the doc comment of a declaration or member, including its `@param` and `@throws` tags. */
const commentOf = (node: ts.Node): string => {
  const owner = ts.isVariableDeclaration(node) ? node.parent.parent : node;
  const docs = ts.getJSDocCommentsAndTags(owner).filter(ts.isJSDoc).at(-1);
  if (docs === undefined) return '';
  const tagged = (docs.tags ?? []).flatMap((tag) => {
    const text = oneLine(ts.getTextOfJSDocComment(tag.comment) ?? '');
    if (ts.isJSDocParameterTag(tag)) return [`\`${tag.name.getText()}\`: ${text.replace(/^- /, '')}`];
    return tag.tagName.text === 'throws' ? [`Throws ${text}`] : [];
  });
  const all = [oneLine(ts.getTextOfJSDocComment(docs.comment) ?? ''), ...tagged].filter((part) => part !== '');
  return all.map((part) => (/[.!?:)`]$/.test(part) ? part : `${part}.`)).join(' ');
};

/** Escapes `<` outside code spans, where Markdown would treat it as the start of a tag. */
const prose = (text: string): string =>
  text
    .split(/(`[^`]*`)/)
    .map((part) => (part.startsWith('`') ? part : part.replaceAll('<', '\\<')))
    .join('');
const cell = (text: string): string => prose(text).replaceAll('|', '\\|');

/** Whether a member is omitted from the reference because it is private or deprecated. */
const isPrivate = (member: ts.ClassElement | ts.TypeElement): boolean =>
  ts.getJSDocDeprecatedTag(member) !== undefined ||
  ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'internal') ||
  (member.name !== undefined && ts.isPrivateIdentifier(member.name)) ||
  (member.name !== undefined && ts.isComputedPropertyName(member.name)) ||
  (ts.canHaveModifiers(member) &&
    ts.getModifiers(member)?.some(({ kind }) => kind === ts.SyntaxKind.PrivateKeyword) === true);

/** Formats a parameter. A destructured parameter is shown as `options`. */
const parameterText = ({ name, type, questionToken, initializer, dotDotDotToken }: ts.ParameterDeclaration): string => {
  const isOptional = questionToken !== undefined || initializer !== undefined;
  const shown = ts.isIdentifier(name) ? name.text : 'options';
  const start = `${dotDotDotToken === undefined ? '' : '...'}${shown}${isOptional ? '?' : ''}`;
  return type === undefined ? start : `${start}: ${type.getText()}`;
};

/** Formats the signature of a function or method. */
const signatureOf = (name: string, node: ts.SignatureDeclaration): string => {
  const generic =
    node.typeParameters === undefined ? '' : `<${node.typeParameters.map((one) => one.getText()).join(', ')}>`;
  const parameters = node.parameters.map(parameterText).join(', ');
  return oneLine(`${name}${generic}(${parameters})${node.type === undefined ? '' : `: ${node.type.getText()}`}`);
};

const memberText = (member: ts.ClassElement | ts.TypeElement): string => {
  const name = member.name?.getText() ?? '';
  if (ts.isMethodDeclaration(member) || ts.isMethodSignature(member))
    return signatureOf(`${name}${member.questionToken === undefined ? '' : '?'}`, member);
  if (ts.isCallSignatureDeclaration(member)) return signatureOf('', member);
  if (ts.isGetAccessorDeclaration(member)) return `${name}: ${member.type?.getText() ?? 'unknown'}`;
  if (ts.isPropertySignature(member) || ts.isPropertyDeclaration(member))
    return `${name}${member.questionToken === undefined ? '' : '?'}${member.type === undefined ? '' : `: ${member.type.getText()}`}`;
  return '';
};

/** Whether a method is the implementation that follows its overload signatures. */
const isImplementation = (member: ts.Node, before: ts.Node | undefined): boolean =>
  before !== undefined &&
  ts.isMethodDeclaration(member) &&
  ts.isMethodDeclaration(before) &&
  before.body === undefined &&
  before.name.getText() === member.name.getText() &&
  member.body !== undefined;

const membersOf = (members: readonly (ts.ClassElement | ts.TypeElement)[]): readonly string[] => {
  const rows = members
    .filter((member, at) => !isPrivate(member) && !isImplementation(member, members[at - 1]))
    .flatMap((member) => {
      const text = memberText(member);
      return text === '' ? [] : [`| ${code(text)} | ${cell(commentOf(member))} |`];
    });
  return rows.length === 0 ? [] : ['| Member | Description |', '|---|---|', ...rows, ''];
};

// ── Sections ────────────────────────────────────────────────────────────────

/** Returns the examples of an entry point by function name. Each example starts with a `// ── name, name` line. */
export const examplesOf = (entryPoint: EntryPoint): ReadonlyMap<string, string> => {
  const file = join(repositoryRoot, 'examples/api', `${entryPoint.replace('isochron/', '')}.mjs`);
  const found = new Map<string, string>();
  if (!existsSync(file)) return found;
  for (const part of readFileSync(file, 'utf8')
    .split(/^\/\/ ── /m)
    .slice(1)) {
    const end = part.indexOf('\n');
    const text = part.slice(end).trim();
    for (const name of part.slice(0, end).split(', ')) found.set(name.trim(), text);
  }
  return found;
};

const functionOf = (one: Declaration): ts.SignatureDeclaration | undefined => {
  if (ts.isFunctionDeclaration(one)) return one;
  const value = ts.isVariableDeclaration(one) ? one.initializer : undefined;
  return value !== undefined && ts.isArrowFunction(value) ? value : undefined;
};

/** Returns the call signatures of a function, or of a constant that is cast to an interface in the same file. */
const callsOf = (name: string, one: Declaration): readonly string[] => {
  const made = functionOf(one);
  if (made !== undefined) return [signatureOf(name, made)];
  let value = ts.isVariableDeclaration(one) ? one.initializer : undefined;
  let type = ts.isVariableDeclaration(one) ? one.type : undefined;
  while (value !== undefined && ts.isAsExpression(value)) {
    type ??= value.type;
    value = value.expression;
  }
  if (type === undefined || !ts.isTypeReferenceNode(type)) return [];
  const wanted = type.typeName.getText();
  const found = one
    .getSourceFile()
    .statements.find((node) => ts.isInterfaceDeclaration(node) && node.name.text === wanted);
  return found === undefined || !ts.isInterfaceDeclaration(found)
    ? []
    : found.members.filter(ts.isCallSignatureDeclaration).map((call) => signatureOf(name, call));
};

/** Returns the names of the functions that an entry point exports. */
export const functionsOf = (entryPoint: EntryPoint): readonly string[] =>
  [...exportsOf(entryPoints[entryPoint])].flatMap(([name, one]) => (callsOf(name, one).length > 0 ? [name] : []));

const isError = (name: string, one: Declaration): boolean => ts.isClassDeclaration(one) && name.endsWith('Error');

const functionSection = (name: string, one: Declaration, example: string | undefined): readonly string[] => [
  `### ${name}`,
  '',
  ...(commentOf(one) === '' ? [] : [prose(commentOf(one)), '']),
  '```ts',
  ...callsOf(name, one),
  '```',
  '',
  ...(example === undefined ? [] : ['```js', example, '```', '']),
];

/** Groups functions that share an example, and places the example after the last of them. */
const functionSections = (
  functions: readonly (readonly [string, Declaration])[],
  entryPoint: EntryPoint,
): readonly string[] => {
  const examples = examplesOf(entryPoint);
  const order = [...examples.keys()];
  const placeOf = (name: string): number => (examples.has(name) ? order.indexOf(name) : order.length);
  const sorted = functions.toSorted(([a], [b]) => placeOf(a) - placeOf(b));
  return sorted.flatMap(([name, one], at) => {
    const example = examples.get(name);
    const next = sorted[at + 1]?.[0] ?? '';
    return functionSection(name, one, example === examples.get(next) ? undefined : example);
  });
};

/** Resolves an interface name in the declaration's own file or its imports. */
const interfaceOf = (name: string, one: ts.Node): ts.InterfaceDeclaration | undefined => {
  const { fileName, statements } = one.getSourceFile();
  const own = statements.find((node) => ts.isInterfaceDeclaration(node) && node.name.text === name);
  if (own !== undefined) return own as ts.InterfaceDeclaration;
  const from = statements.filter(ts.isImportDeclaration).find(({ importClause }) => {
    const names = importClause?.namedBindings;
    return names !== undefined && ts.isNamedImports(names) && names.elements.some((each) => each.name.text === name);
  });
  const path = (from?.moduleSpecifier as ts.StringLiteral | undefined)?.text;
  const found = path?.startsWith('.') ? exportsOf(join(dirname(fileName), path)).get(name) : undefined;
  return found !== undefined && ts.isInterfaceDeclaration(found) ? found : undefined;
};

const basesOf = (one: Declaration): readonly ts.InterfaceDeclaration[] =>
  (ts.isInterfaceDeclaration(one) ? (one.heritageClauses ?? []) : []).flatMap(({ types }) =>
    types.flatMap((type) => interfaceOf(type.getText(), one) ?? []),
  );

/** Returns the members of an interface, including inherited ones. */
const allMembers = (one: ts.InterfaceDeclaration): readonly ts.TypeElement[] => {
  const own = new Set(one.members.map(({ name }) => name?.getText()));
  const inherited = basesOf(one).flatMap(allMembers);
  return [...one.members, ...inherited.filter(({ name }) => !own.has(name?.getText()))];
};

const typeSection = (name: string, one: Declaration): readonly string[] => {
  const heritage = ts.isInterfaceDeclaration(one) || ts.isClassDeclaration(one) ? one.heritageClauses : undefined;
  // Base interfaces that could be resolved are merged into the table, so they need no `extends` line.
  const areFound = basesOf(one).length === (heritage ?? []).flatMap(({ types }) => [...types]).length;
  const above = areFound ? '' : (heritage ?? []).map((clause) => clause.getText()).join(' ');
  const head = [`#### ${name}`, '', ...[prose(commentOf(one))].filter((text) => text !== ''), ''];
  if (ts.isTypeAliasDeclaration(one)) {
    // The fields of an intersection type are listed in a table too.
    const parts: readonly ts.TypeNode[] = ts.isIntersectionTypeNode(one.type) ? [...one.type.types] : [one.type];
    const fieldsOf = (part: ts.TypeNode): readonly ts.TypeElement[] => {
      if (ts.isTypeLiteralNode(part)) return [...part.members];
      const named = parts.length > 1 ? interfaceOf(part.getText(), one) : undefined;
      return named === undefined ? [] : allMembers(named);
    };
    const rest = parts.filter((part) => fieldsOf(part).length === 0).map((part) => part.getText());
    const shown = rest.length === 0 ? [] : [code(rest.join(' & ')).replaceAll('\\|', '|'), ''];
    return [...head, ...shown, ...membersOf(parts.flatMap(fieldsOf))];
  }
  const members = ts.isInterfaceDeclaration(one)
    ? membersOf(allMembers(one))
    : membersOf(ts.isClassDeclaration(one) ? [...one.members] : []);
  return [...head, ...(above === '' ? [] : [`${code(above)}`, '']), ...members];
};

/** Formats an error class, with its code if the constructor sets one. */
const errorRow = (name: string, one: Declaration): string => {
  const [, found] = /super\(\s*'([A-Z_]+)'/.exec(one.getText()) ?? [];
  return `| \`${name}\` | ${found === undefined ? '' : `\`${found}\``} | ${cell(commentOf(one))} |`;
};

const section = (entryPoint: EntryPoint, shown: Map<string, EntryPoint>): readonly string[] => {
  const all = [...exportsOf(entryPoints[entryPoint])];
  const old = all.filter(([name]) => shown.has(name)).map(([name]) => `[\`${name}\`](#${name.toLowerCase()})`);
  const added = all.filter(([name]) => !shown.has(name));
  for (const [name] of added) shown.set(name, entryPoint);
  const functions = added.filter(([name, one]) => callsOf(name, one).length > 0);
  const errors = added.filter(([name, one]) => isError(name, one));
  const others = added.filter((entry) => !functions.includes(entry) && !errors.includes(entry));
  const values = others.filter(([, one]) => ts.isVariableDeclaration(one));
  const types = others.filter(([, one]) => !ts.isVariableDeclaration(one));
  const about = /^\/\*\*([\s\S]*?)\*\//.exec(sourceOf(entryPoints[entryPoint]).text)?.[1] ?? '';
  return [
    `## ${entryPoint}`,
    '',
    prose(oneLine(about.split('```')[0]?.replace(/^\s*\* ?/gm, '') ?? '')),
    '',
    ...(old.length === 0 ? [] : [`This module also exports ${old.join(', ')}.`, '']),
    ...functionSections(functions, entryPoint),
    ...(values.length === 0 ? [] : [`### Constants in ${entryPoint}`, '', '| Name | Description |', '|---|---|']),
    ...values.map(([name, one]) => `| \`${name}\` | ${cell(commentOf(one))} |`),
    ...(values.length === 0 ? [] : ['']),
    ...(errors.length === 0
      ? []
      : [`### Errors in ${entryPoint}`, '', '| Class | `code` | Description |', '|---|---|---|']),
    ...errors.map(([name, one]) => errorRow(name, one)),
    ...(errors.length === 0 ? [] : ['']),
    ...(types.length === 0 ? [] : [`### Types in ${entryPoint}`, '']),
    ...types.flatMap(([name, one]) => typeSection(name, one)),
  ];
};

export const apiPage = (): string => {
  const shown = new Map<string, EntryPoint>();
  const links = (Object.keys(entryPoints) as EntryPoint[]).map(
    (entryPoint) => `[\`${entryPoint}\`](#${entryPoint.replace('/', '')})`,
  );
  return [
    '# API reference',
    '',
    'Generated from the types and doc comments by `npm run docs`. The test suite runs every example.',
    '',
    `The package has these entry points: ${links.join(' · ')}. For an introduction, see [Your first supervised actor](supervision.md).`,
    '',
    ...(Object.keys(entryPoints) as EntryPoint[]).flatMap((entryPoint) => section(entryPoint, shown)),
  ]
    .join('\n')
    .replace(/\n{3,}/g, '\n\n')
    .trimEnd()
    .concat('\n');
};
