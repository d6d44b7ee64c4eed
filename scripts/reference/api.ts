/**
 * Generates the API reference from the types and doc comments of the package's entry points: one page for each in
 * docs/api/, and the index docs/api.md. Each function's example is taken from the matching section of
 * `examples/api/<entry point>.mjs`, which the tests run.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { repositoryRoot } from '../repositoryRoot.ts';
import { type Declaration, listExports, parseSourceFile } from './apiExports.ts';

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
  'isochron/ledger': 'ledger.ts',
  'isochron/simulation': 'simulation/index.ts',
} as const;
type EntryPoint = keyof typeof entryPoints;

const indexPath = 'api.md';

/** What the index says about each entry point. */
const purposes: Readonly<Record<EntryPoint, string>> = {
  isochron: 'Defining and running actors, supervisors, keyed actors, singletons and jobs',
  'isochron/actor': 'Defining actors and jobs in modules that threads and processes load',
  'isochron/remote': 'Calling keyed actors over HTTP, from browsers and other services',
  'isochron/inspect': 'Showing any XState application in the web UI',
  'isochron/node': "Your own actors on a cluster's nodes",
  'isochron/client': 'Getting epochs, keys and tokens from a cluster, and verifying tokens',
  'isochron/wire': 'Encoding and verifying beacons and tokens without a connection',
  'isochron/delivery': 'Sharing secrets and fetching shares',
  'isochron/hardware': 'Reading radio captures and generating pilots',
  'isochron/ledger': 'Syncing your own chain from untrusted peers',
  'isochron/simulation': 'Running a cluster in virtual time',
};

/** Returns the base name of an entry point's page and of its examples, such as `client` for `isochron/client`. */
const shortName = (entryPoint: EntryPoint): string => entryPoint.replace('isochron/', '');

// ── Text ────────────────────────────────────────────────────────────────────

const toSingleLine = (text: string): string =>
  text
    .replace(/```[\s\S]*?```/g, '')
    .replace(/\s+/g, ' ')
    .trim();
const code = (text: string): string => `\`${toSingleLine(text).replaceAll('|', '\\|')}\``;

/** Returns the doc comment of a declaration or member, including its `@param` and `@throws` tags. */
const readDocComment = (node: ts.Node): string => {
  const owner = ts.isVariableDeclaration(node) ? node.parent.parent : node;
  const docs = ts.getJSDocCommentsAndTags(owner).filter(ts.isJSDoc).at(-1);
  if (docs === undefined) return '';
  const tagTexts = (docs.tags ?? []).flatMap((tag) => {
    const text = toSingleLine(ts.getTextOfJSDocComment(tag.comment) ?? '');
    if (ts.isJSDocParameterTag(tag)) return [`\`${tag.name.getText()}\`: ${text.replace(/^- /, '')}`];
    return tag.tagName.text === 'throws' ? [`Throws ${text}`] : [];
  });
  const all = [toSingleLine(ts.getTextOfJSDocComment(docs.comment) ?? ''), ...tagTexts].filter((part) => part !== '');
  return all.map((part) => (/[.!?:)`]$/.test(part) ? part : `${part}.`)).join(' ');
};

/** Escapes `<` outside code spans, where Markdown would treat it as the start of a tag. */
const escapeProse = (text: string): string =>
  text
    .split(/(`[^`]*`)/)
    .map((part) => (part.startsWith('`') ? part : part.replaceAll('<', '\\<')))
    .join('');
const cell = (text: string): string => escapeProse(text).replaceAll('|', '\\|');

/** Whether a member is omitted from the reference because it is private or internal. */
const isOmitted = (member: ts.ClassElement | ts.TypeElement): boolean =>
  ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'internal') ||
  (member.name !== undefined && ts.isPrivateIdentifier(member.name)) ||
  (member.name !== undefined && ts.isComputedPropertyName(member.name)) ||
  (ts.canHaveModifiers(member) &&
    ts.getModifiers(member)?.some(({ kind }) => kind === ts.SyntaxKind.PrivateKeyword) === true);

/** Formats a parameter. A destructured parameter is shown as `options`. */
const parameterText = ({ name, type, questionToken, initializer, dotDotDotToken }: ts.ParameterDeclaration): string => {
  const isOptional = questionToken !== undefined || initializer !== undefined;
  const displayName = ts.isIdentifier(name) ? name.text : 'options';
  const start = `${dotDotDotToken === undefined ? '' : '...'}${displayName}${isOptional ? '?' : ''}`;
  return type === undefined ? start : `${start}: ${type.getText()}`;
};

/** Formats the signature of a function or method. */
const formatSignature = (name: string, node: ts.SignatureDeclaration): string => {
  const typeParametersText =
    node.typeParameters === undefined
      ? ''
      : `<${node.typeParameters.map((declaration) => declaration.getText()).join(', ')}>`;
  const parameters = node.parameters.map(parameterText).join(', ');
  return toSingleLine(
    `${name}${typeParametersText}(${parameters})${node.type === undefined ? '' : `: ${node.type.getText()}`}`,
  );
};

const memberText = (member: ts.ClassElement | ts.TypeElement): string => {
  const name = member.name?.getText() ?? '';
  if (ts.isMethodDeclaration(member) || ts.isMethodSignature(member))
    return formatSignature(`${name}${member.questionToken === undefined ? '' : '?'}`, member);
  if (ts.isCallSignatureDeclaration(member)) return formatSignature('', member);
  if (ts.isGetAccessorDeclaration(member)) return `${name}: ${member.type?.getText() ?? 'unknown'}`;
  if (ts.isPropertySignature(member) || ts.isPropertyDeclaration(member))
    return `${name}${member.questionToken === undefined ? '' : '?'}${member.type === undefined ? '' : `: ${member.type.getText()}`}`;
  return '';
};

/** Whether a method is the implementation that follows its overload signatures. */
const isOverloadImplementation = (member: ts.Node, previousMember: ts.Node | undefined): boolean =>
  previousMember !== undefined &&
  ts.isMethodDeclaration(member) &&
  ts.isMethodDeclaration(previousMember) &&
  previousMember.body === undefined &&
  previousMember.name.getText() === member.name.getText() &&
  member.body !== undefined;

const memberTable = (members: readonly (ts.ClassElement | ts.TypeElement)[]): readonly string[] => {
  const rows = members
    .filter((member, index) => !isOmitted(member) && !isOverloadImplementation(member, members[index - 1]))
    .flatMap((member) => {
      const text = memberText(member);
      return text === '' ? [] : [`| ${code(text)} | ${cell(readDocComment(member))} |`];
    });
  return rows.length === 0 ? [] : ['| Member | Description |', '|---|---|', ...rows, ''];
};

// ── Sections ────────────────────────────────────────────────────────────────

/** Returns the examples of an entry point by function name. Each example starts with a `// ── name, name` line. */
export const readExamples = (entryPoint: EntryPoint): ReadonlyMap<string, string> => {
  const file = join(repositoryRoot, 'examples/api', `${shortName(entryPoint)}.mjs`);
  const examplesByName = new Map<string, string>();
  if (!existsSync(file)) return examplesByName;
  for (const part of readFileSync(file, 'utf8')
    .split(/^\/\/ ── /m)
    .slice(1)) {
    const end = part.indexOf('\n');
    const text = part.slice(end).trim();
    for (const name of part.slice(0, end).split(', ')) examplesByName.set(name.trim(), text);
  }
  return examplesByName;
};

const findFunctionNode = (declaration: Declaration): ts.SignatureDeclaration | undefined => {
  if (ts.isFunctionDeclaration(declaration)) return declaration;
  const value = ts.isVariableDeclaration(declaration) ? declaration.initializer : undefined;
  return value !== undefined && ts.isArrowFunction(value) ? value : undefined;
};

/** Returns the call signatures of a function, or of a constant that is cast to an interface in the same file. */
const callSignatures = (name: string, declaration: Declaration): readonly string[] => {
  const signature = findFunctionNode(declaration);
  if (signature !== undefined) return [formatSignature(name, signature)];
  let value = ts.isVariableDeclaration(declaration) ? declaration.initializer : undefined;
  let type = ts.isVariableDeclaration(declaration) ? declaration.type : undefined;
  while (value !== undefined && ts.isAsExpression(value)) {
    type ??= value.type;
    value = value.expression;
  }
  if (type === undefined || !ts.isTypeReferenceNode(type)) return [];
  const typeName = type.typeName.getText();
  const callableInterface = declaration
    .getSourceFile()
    .statements.find((node) => ts.isInterfaceDeclaration(node) && node.name.text === typeName);
  return callableInterface === undefined || !ts.isInterfaceDeclaration(callableInterface)
    ? []
    : callableInterface.members.filter(ts.isCallSignatureDeclaration).map((call) => formatSignature(name, call));
};

/** Returns the names of the functions that an entry point exports. */
export const listExportedFunctions = (entryPoint: EntryPoint): readonly string[] =>
  [...listExports(entryPoints[entryPoint])].flatMap(([name, declaration]) =>
    callSignatures(name, declaration).length > 0 ? [name] : [],
  );

const isError = (name: string, declaration: Declaration): boolean =>
  ts.isClassDeclaration(declaration) && name.endsWith('Error');

const functionSection = (name: string, declaration: Declaration, example: string | undefined): readonly string[] => [
  `### ${name}`,
  '',
  ...(readDocComment(declaration) === '' ? [] : [escapeProse(readDocComment(declaration)), '']),
  '```ts',
  ...callSignatures(name, declaration),
  '```',
  '',
  ...(example === undefined ? [] : ['```js', example, '```', '']),
];

/** Groups functions that share an example, and places the example after the last of them. */
const functionSections = (
  functions: readonly (readonly [string, Declaration])[],
  entryPoint: EntryPoint,
): readonly string[] => {
  const examples = readExamples(entryPoint);
  const order = [...examples.keys()];
  const exampleIndex = (name: string): number => (examples.has(name) ? order.indexOf(name) : order.length);
  const sorted = functions.toSorted(([a], [b]) => exampleIndex(a) - exampleIndex(b));
  return sorted.flatMap(([name, declaration], index) => {
    const example = examples.get(name);
    const next = sorted[index + 1]?.[0] ?? '';
    return functionSection(name, declaration, example === examples.get(next) ? undefined : example);
  });
};

/** Resolves an interface name in the declaration's own file or its imports. */
const resolveInterface = (name: string, declaration: ts.Node): ts.InterfaceDeclaration | undefined => {
  const { fileName, statements } = declaration.getSourceFile();
  const localInterface = statements.find((node) => ts.isInterfaceDeclaration(node) && node.name.text === name);
  if (localInterface !== undefined) return localInterface as ts.InterfaceDeclaration;
  const from = statements.filter(ts.isImportDeclaration).find(({ importClause }) => {
    const names = importClause?.namedBindings;
    return (
      names !== undefined &&
      ts.isNamedImports(names) &&
      names.elements.some((specifier) => specifier.name.text === name)
    );
  });
  const path = (from?.moduleSpecifier as ts.StringLiteral | undefined)?.text;
  const imported = path?.startsWith('.') ? listExports(join(dirname(fileName), path)).get(name) : undefined;
  return imported !== undefined && ts.isInterfaceDeclaration(imported) ? imported : undefined;
};

const baseInterfaces = (declaration: Declaration): readonly ts.InterfaceDeclaration[] =>
  (ts.isInterfaceDeclaration(declaration) ? (declaration.heritageClauses ?? []) : []).flatMap(({ types }) =>
    types.flatMap((type) => resolveInterface(type.getText(), declaration) ?? []),
  );

/** Returns the members of an interface, including inherited ones. */
const allMembers = (declaration: ts.InterfaceDeclaration): readonly ts.TypeElement[] => {
  const ownNames = new Set(declaration.members.map(({ name }) => name?.getText()));
  const inherited = baseInterfaces(declaration).flatMap(allMembers);
  return [...declaration.members, ...inherited.filter(({ name }) => !ownNames.has(name?.getText()))];
};

const typeSection = (name: string, declaration: Declaration): readonly string[] => {
  const heritageClauses =
    ts.isInterfaceDeclaration(declaration) || ts.isClassDeclaration(declaration)
      ? declaration.heritageClauses
      : undefined;
  // Base interfaces that could be resolved are merged into the table, so they need no `extends` line.
  const areBasesResolved =
    baseInterfaces(declaration).length === (heritageClauses ?? []).flatMap(({ types }) => [...types]).length;
  const heritageText = areBasesResolved ? '' : (heritageClauses ?? []).map((clause) => clause.getText()).join(' ');
  const heading = [`### ${name}`, '', ...[escapeProse(readDocComment(declaration))].filter((text) => text !== ''), ''];
  if (ts.isTypeAliasDeclaration(declaration)) {
    // The fields of an intersection type are listed in a table too.
    const parts: readonly ts.TypeNode[] = ts.isIntersectionTypeNode(declaration.type)
      ? [...declaration.type.types]
      : [declaration.type];
    const fieldsOf = (part: ts.TypeNode): readonly ts.TypeElement[] => {
      if (ts.isTypeLiteralNode(part)) return [...part.members];
      const namedInterface = parts.length > 1 ? resolveInterface(part.getText(), declaration) : undefined;
      return namedInterface === undefined ? [] : allMembers(namedInterface);
    };
    const rest = parts.filter((part) => fieldsOf(part).length === 0).map((part) => part.getText());
    const typeLines = rest.length === 0 ? [] : [code(rest.join(' & ')).replaceAll('\\|', '|'), ''];
    return [...heading, ...typeLines, ...memberTable(parts.flatMap(fieldsOf))];
  }
  const members = ts.isInterfaceDeclaration(declaration)
    ? memberTable(allMembers(declaration))
    : memberTable(ts.isClassDeclaration(declaration) ? [...declaration.members] : []);
  return [...heading, ...(heritageText === '' ? [] : [`${code(heritageText)}`, '']), ...members];
};

/** Formats an error class, with its code if the constructor sets one. */
const errorRow = (name: string, declaration: Declaration): string => {
  const [, errorCode] = /super\(\s*'([A-Z_]+)'/.exec(declaration.getText()) ?? [];
  return `| <a id="${name.toLowerCase()}"></a>\`${name}\` | ${errorCode === undefined ? '' : `\`${errorCode}\``} | ${cell(readDocComment(declaration))} |`;
};

const constantRow = (name: string, declaration: Declaration): string =>
  `| <a id="${name.toLowerCase()}"></a>\`${name}\` | ${cell(readDocComment(declaration))} |`;

/** Returns a section, or nothing if its body is empty. */
const section = (heading: readonly string[], body: readonly string[]): readonly string[] =>
  body.length === 0 ? [] : [...heading, ...body, ''];

const toPage = (lines: readonly string[]): string =>
  lines
    .join('\n')
    .replace(/\n{3,}/g, '\n\n')
    .trimEnd()
    .concat('\n');

/** Returns the header comment of an entry point's source file, with its references to the manual as links. */
const introduction = (entryPoint: EntryPoint): string => {
  const headerComment = /^\/\*\*([\s\S]*?)\*\//.exec(parseSourceFile(entryPoints[entryPoint]).text)?.[1] ?? '';
  const text = escapeProse(toSingleLine(headerComment.split('```')[0]?.replace(/^\s*\* ?/gm, '') ?? ''));
  return text.replace(/\bdocs\/([\w-]+\.md)(#[\w-]+)?/g, '[$1](../$1$2)');
};

/** @param links the link to each declaration that an earlier page describes. This page adds its own. */
const entryPointPage = (entryPoint: EntryPoint, links: Map<Declaration, string>): string => {
  const all = [...listExports(entryPoints[entryPoint])];
  const reexports = all.flatMap(([name, declaration]) =>
    links.has(declaration) ? [`[\`${name}\`](${links.get(declaration)})`] : [],
  );
  const newExports = all.filter(([, declaration]) => !links.has(declaration));
  for (const [name, declaration] of newExports)
    links.set(declaration, `${shortName(entryPoint)}.md#${name.toLowerCase()}`);
  const functions = newExports.filter(([name, declaration]) => callSignatures(name, declaration).length > 0);
  const errors = newExports.filter(([name, declaration]) => isError(name, declaration));
  const typesAndConstants = newExports.filter((entry) => !functions.includes(entry) && !errors.includes(entry));
  const constants = typesAndConstants.filter(([, declaration]) => ts.isVariableDeclaration(declaration));
  const types = typesAndConstants.filter(([, declaration]) => !ts.isVariableDeclaration(declaration));
  return toPage([
    `# ${entryPoint}`,
    '',
    introduction(entryPoint),
    '',
    `Generated by \`npm run docs\`. The [API reference](../${indexPath}) lists the other entry points.`,
    '',
    ...(reexports.length === 0 ? [] : [`This module also exports ${reexports.join(', ')}.`, '']),
    ...section(['## Functions', ''], functionSections(functions, entryPoint)),
    ...section(
      ['## Constants', '', '| Name | Description |', '|---|---|'],
      constants.map(([name, declaration]) => constantRow(name, declaration)),
    ),
    ...section(
      ['## Errors', '', '| Class | `code` | Description |', '|---|---|---|'],
      errors.map(([name, declaration]) => errorRow(name, declaration)),
    ),
    ...section(
      ['## Types', ''],
      types.flatMap(([name, declaration]) => typeSection(name, declaration)),
    ),
  ]);
};

/** Returns the table rows of a page that have no description, each as its heading and its first code span. */
export const findUndescribedRows = (page: string): readonly string[] =>
  page.split(/^#+ /m).flatMap((part) => {
    const [heading, ...lines] = part.split('\n');
    return lines.filter((line) => /^\|.*\| +\|$/.test(line)).map((row) => `${heading}: ${/`.*?`/.exec(row)?.[0]}`);
  });

/**
 * Returns the pages of the API reference by their paths in docs/.
 * @throws Error if a member, a constant or an error class has no doc comment
 */
export const apiPages = (): ReadonlyMap<string, string> => {
  const names = Object.keys(entryPoints) as EntryPoint[];
  const pathOf = (entryPoint: EntryPoint): string => `api/${shortName(entryPoint)}.md`;
  const links = new Map<Declaration, string>();
  const pages = new Map(names.map((entryPoint) => [pathOf(entryPoint), entryPointPage(entryPoint, links)]));
  const undescribed = [...pages].flatMap(([path, page]) => findUndescribedRows(page).map((row) => `${path}, ${row}`));
  if (undescribed.length > 0) throw new Error(`these rows need a doc comment:\n${undescribed.join('\n')}`);
  const index = toPage([
    '# API reference',
    '',
    'Generated from the types and doc comments by `npm run docs`. The test suite runs every example. For an introduction, see [Your first supervised actor](supervision.md).',
    '',
    '| Entry point | Use it for |',
    '|---|---|',
    ...names.map((entryPoint) => `| [\`${entryPoint}\`](${pathOf(entryPoint)}) | ${purposes[entryPoint]} |`),
  ]);
  return pages.set(indexPath, index);
};
