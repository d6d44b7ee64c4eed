/** The view of a running actor whose context is decoded on first use. A wait usually needs only the state value. */
import type { MachineView } from './view.ts';

const source = Symbol('source');

interface LazyView extends MachineView {
  readonly [source]?: { readonly read: () => MachineView; view?: MachineView };
}

/** Returns a view without getters, which a caller may keep. */
export const wholeView = (view: LazyView): MachineView => {
  const lazy = view[source];
  if (lazy === undefined) return view;
  lazy.view ??= lazy.read();
  return lazy.view;
};

const lazyField = (field: keyof MachineView): PropertyDescriptor => ({
  enumerable: true,
  get(this: LazyView) {
    return wholeView(this)[field];
  },
});

/** All views share these getters, and therefore a hidden class. */
const lazyFields = { context: lazyField('context'), tags: lazyField('tags'), version: lazyField('version') };

export const lazyView = (value: unknown, read: () => MachineView): MachineView =>
  Object.defineProperties({ status: 'active', value, error: undefined, [source]: { read } }, lazyFields) as LazyView;
