/** Finds the declarations that a source file exports, by parsing it without the type checker. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { repositoryRoot } from '../repositoryRoot.ts';

export type Declaration =
  | ts.ClassDeclaration
  | ts.FunctionDeclaration
  | ts.InterfaceDeclaration
  | ts.TypeAliasDeclaration
  | ts.VariableDeclaration;

const sources = new Map<string, ts.SourceFile>();
export const parseSourceFile = (file: string): ts.SourceFile => {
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
export const listExports = (file: string): ReadonlyMap<string, Declaration> => {
  const declarations = new Map<string, Declaration>();
  for (const statement of parseSourceFile(file).statements) {
    if (isExported(statement))
      for (const declaration of listDeclarations(statement))
        declarations.set(declarationName(declaration), declaration);
    if (!ts.isExportDeclaration(statement) || statement.moduleSpecifier === undefined) continue;
    const from = join(dirname(file), (statement.moduleSpecifier as ts.StringLiteral).text);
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
