/**
 * Generates docs/api.md from the types and doc comments of the package's entry points. Each function's example is taken
 * from the matching section of `examples/api/<entry point>.mjs`, which the tests run.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { repositoryRoot } from '../repositoryRoot.ts';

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

// ── Exports ─────────────────────────────────────────────────────────────────

type Declaration =
  | ts.ClassDeclaration
  | ts.FunctionDeclaration
  | ts.InterfaceDeclaration
  | ts.TypeAliasDeclaration
  | ts.VariableDeclaration;

const sources = new Map<string, ts.SourceFile>();
const parseSourceFile = (file: string): ts.SourceFile => {
  const cachedSource = sources.get(file);
  if (cachedSource !== undefined) return cachedSource;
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

const listDeclarations = (statement: ts.Statement): readonly Declaration[] => {
  if (ts.isVariableStatement(statement)) return statement.declarationList.declarations;
  const isDeclaration =
    ts.isClassDeclaration(statement) ||
    ts.isFunctionDeclaration(statement) ||
    ts.isInterfaceDeclaration(statement) ||
    ts.isTypeAliasDeclaration(statement);
  return isDeclaration ? [statement] : [];
};

const declarationName = ({ name }: Declaration): string => name?.getText() ?? '';

/** Returns a file's exports by name, including re-exports from other files in the repository. */
const listExports = (file: string): ReadonlyMap<string, Declaration> => {
  const declarations = new Map<string, Declaration>();
  for (const statement of parseSourceFile(file).statements) {
    if (isExported(statement))
      for (const declaration of listDeclarations(statement))
        declarations.set(declarationName(declaration), declaration);
    if (!ts.isExportDeclaration(statement) || statement.moduleSpecifier === undefined) continue;
    const from = join(dirname(file), (statement.moduleSpecifier as ts.StringLiteral).text);
    if (from.endsWith('/deprecated.ts')) continue;
    const { exportClause } = statement;
    if (exportClause === undefined)
      for (const [name, declaration] of listExports(from)) declarations.set(name, declaration);
    else if (ts.isNamedExports(exportClause))
      for (const { name, propertyName } of exportClause.elements) {
        const declaration = listExports(from).get((propertyName ?? name).text);
        if (declaration !== undefined) declarations.set(name.text, declaration);
      }
  }
  return declarations;
};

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

/** Whether a member is omitted from the reference because it is private or deprecated. */
const isOmitted = (member: ts.ClassElement | ts.TypeElement): boolean =>
  ts.getJSDocDeprecatedTag(member) !== undefined ||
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
  const file = join(repositoryRoot, 'examples/api', `${entryPoint.replace('isochron/', '')}.mjs`);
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
  const heading = [`#### ${name}`, '', ...[escapeProse(readDocComment(declaration))].filter((text) => text !== ''), ''];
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

const section = (entryPoint: EntryPoint, entryPointByExport: Map<string, EntryPoint>): readonly string[] => {
  const all = [...listExports(entryPoints[entryPoint])];
  const reexportLinks = all
    .filter(([name]) => entryPointByExport.has(name))
    .map(([name]) => `[\`${name}\`](#${name.toLowerCase()})`);
  const newExports = all.filter(([name]) => !entryPointByExport.has(name));
  for (const [name] of newExports) entryPointByExport.set(name, entryPoint);
  const functions = newExports.filter(([name, declaration]) => callSignatures(name, declaration).length > 0);
  const errors = newExports.filter(([name, declaration]) => isError(name, declaration));
  const typesAndConstants = newExports.filter((entry) => !functions.includes(entry) && !errors.includes(entry));
  const values = typesAndConstants.filter(([, declaration]) => ts.isVariableDeclaration(declaration));
  const types = typesAndConstants.filter(([, declaration]) => !ts.isVariableDeclaration(declaration));
  const headerComment = /^\/\*\*([\s\S]*?)\*\//.exec(parseSourceFile(entryPoints[entryPoint]).text)?.[1] ?? '';
  return [
    `## ${entryPoint}`,
    '',
    escapeProse(toSingleLine(headerComment.split('```')[0]?.replace(/^\s*\* ?/gm, '') ?? '')),
    '',
    ...(reexportLinks.length === 0 ? [] : [`This module also exports ${reexportLinks.join(', ')}.`, '']),
    ...functionSections(functions, entryPoint),
    ...(values.length === 0 ? [] : [`### Constants in ${entryPoint}`, '', '| Name | Description |', '|---|---|']),
    ...values.map(([name, declaration]) => `| \`${name}\` | ${cell(readDocComment(declaration))} |`),
    ...(values.length === 0 ? [] : ['']),
    ...(errors.length === 0
      ? []
      : [`### Errors in ${entryPoint}`, '', '| Class | `code` | Description |', '|---|---|---|']),
    ...errors.map(([name, declaration]) => errorRow(name, declaration)),
    ...(errors.length === 0 ? [] : ['']),
    ...(types.length === 0 ? [] : [`### Types in ${entryPoint}`, '']),
    ...types.flatMap(([name, declaration]) => typeSection(name, declaration)),
  ];
};

export const apiPage = (): string => {
  const documentedIn = new Map<string, EntryPoint>();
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
    ...(Object.keys(entryPoints) as EntryPoint[]).flatMap((entryPoint) => section(entryPoint, documentedIn)),
  ]
    .join('\n')
    .replace(/\n{3,}/g, '\n\n')
    .trimEnd()
    .concat('\n');
};
