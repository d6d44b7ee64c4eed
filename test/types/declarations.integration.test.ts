/** The package's types work in a project with the options of `tsc --init`, which include `declaration`. */
// @module-tag slow
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { beforeAll, expect, test } from 'vitest';
import { repositoryRoot } from '../../scripts/repositoryRoot.ts';
import { listingsOf, writtenPages } from '../support/pages.ts';
import { sharedDirectory } from '../support/temporary.ts';

const project = sharedDirectory();
const installed = join(project, 'node_modules/isochron');
const { exports } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as {
  readonly exports: Readonly<Record<string, { readonly types?: string }>>;
};
const entryFiles = Object.values(exports).flatMap(({ types }) => (types === undefined ? [] : join(installed, types)));

const options: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ESNext,
  types: [],
  declaration: true,
  noUncheckedIndexedAccess: true,
  exactOptionalPropertyTypes: true,
  strict: true,
  verbatimModuleSyntax: true,
  isolatedModules: true,
  skipLibCheck: true,
  // Most of the manual's listings are JavaScript.
  allowJs: true,
};

const write = (name: string, code: string): string => {
  const file = join(project, name);
  mkdirSync(join(file, '..'), { recursive: true });
  writeFileSync(file, code);
  return file;
};

let program: ts.Program;
let exportedFile: string;
let mistypedFile: string;
let listingFiles: readonly string[];

beforeAll(() => {
  // The package is copied, because through a link the compiler could name any type by its relative path.
  const filter = (path: string): boolean => !/\.(?:js|map)$|dist\/(?:test|bench|scripts)$/.test(path);
  cpSync(join(repositoryRoot, 'dist'), join(installed, 'dist'), { recursive: true, filter });
  cpSync(join(repositoryRoot, 'package.json'), join(installed, 'package.json'));
  for (const name of ['xstate', 'zod', 'nats'])
    symlinkSync(join(repositoryRoot, 'node_modules', name), join(project, 'node_modules', name));
  const exported = readFileSync(join(import.meta.dirname, 'exported.ts'), 'utf8');
  exportedFile = write('exported.mts', exported.replace('../../index.ts', 'isochron'));
  mistypedFile = write('mistyped.mts', "import { ref } from './exported.mjs';\nref.request({ type: 'remnid' });");
  listingFiles = writtenPages().flatMap((page) =>
    listingsOf(page).flatMap(({ name, code }) => (/\.m[jt]s$/.test(name) ? write(join(page, name), code) : [])),
  );
  program = ts.createProgram([exportedFile, mistypedFile, ...listingFiles, ...entryFiles], options);
}, 60_000);

const describeErrors = (errors: readonly ts.Diagnostic[]): readonly string[] =>
  errors.map(({ file, messageText }) => `${file?.fileName}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`);

test('definitions, children, references and outcomes can be exported', () => {
  const file = program.getSourceFile(exportedFile);
  const errors = [...program.getSemanticDiagnostics(file), ...program.getDeclarationDiagnostics(file)];
  expect(describeErrors(errors)).toEqual([]);
});

test("the manual's listings have declarations", () => {
  expect(listingFiles.length).toBeGreaterThan(10);
  const errors = listingFiles.flatMap((file) => program.getDeclarationDiagnostics(program.getSourceFile(file)));
  expect(describeErrors(errors)).toEqual([]);
});

test('the error for a mistyped event names the right type', () => {
  const errors = program.getSemanticDiagnostics(program.getSourceFile(mistypedFile));
  expect(describeErrors(errors)).toEqual([expect.stringMatching(/"remnid".*"remind"/)]);
});

test('each entry point exports the types that its functions and methods return', () => {
  const checker = program.getTypeChecker();
  const resolve = (symbol: ts.Symbol) =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  const typesNamedIn = (node: ts.Node): readonly ts.Symbol[] => {
    const symbol = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
    return symbol === undefined ? node.getChildren().flatMap(typesNamedIn) : [resolve(symbol)];
  };
  // The compiler writes a type alias out in full if it has to, but it cannot do that for an interface or a class.
  const needsExport = ({ flags, declarations }: ts.Symbol): boolean =>
    (flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.Class)) !== 0 &&
    declarations?.[0]?.getSourceFile().fileName.includes('/isochron/dist/') === true;
  // The simulator also returns a node's internals, which must not become public names.
  const checkedFiles = entryFiles.filter((file) => !file.includes('/simulation/'));
  const missing = checkedFiles.flatMap((entryFile) => {
    const module = checker.getSymbolAtLocation(program.getSourceFile(entryFile) as ts.Node) as ts.Symbol;
    const exported = checker.getExportsOfModule(module).map(resolve);
    // An optional member is a callback that the application provides.
    const methods = exported
      .flatMap((symbol) => checker.getDeclaredTypeOfSymbol(symbol).getProperties())
      .filter(({ flags }) => (flags & ts.SymbolFlags.Optional) === 0);
    return [...exported, ...methods]
      .flatMap((symbol) => checker.getTypeOfSymbol(symbol).getCallSignatures())
      .flatMap(({ declaration }) => (declaration?.type === undefined ? [] : typesNamedIn(declaration.type)))
      .filter((symbol) => needsExport(symbol) && !exported.includes(symbol))
      .map(({ name }) => `${entryFile.slice(installed.length)}: ${name}`);
  });
  expect([...new Set(missing)]).toEqual([]);
});
