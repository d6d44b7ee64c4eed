/**
 * Crash testing that kills the code under test at each of its writes in turn, both before and after the write reaches
 * the disk.
 */
import { createVirtualWorld, type VirtualWorld } from '../../../runtime/system/libraryWorld.ts';
import { createMemoryStore, type StoreImage } from '../../../storage/memory/store.ts';

/**
 * Runs `workload` with a crash at each successive write, and then runs `verify` on the surviving store. It stops when
 * a run finishes without reaching the crash. `isDead` lets `workload` ignore results produced after the crash.
 * Returns the number of writes.
 */
export const killedAtEachWrite = async (
  workload: (run: VirtualWorld, isDead: () => boolean) => Promise<void>,
  verify: (run: VirtualWorld) => Promise<void>,
): Promise<number> => {
  for (let crashAtWrite = 1; ; crashAtWrite++)
    for (const fate of ['lose', 'keep'] as const) {
      let survivingImage: StoreImage | undefined;
      let writes = 0;
      const store = createMemoryStore({
        onWrite: () => {
          if (++writes < crashAtWrite) return;
          survivingImage = store.crash(fate);
          throw new Error('killed');
        },
      });
      await workload(onStore(store), () => survivingImage !== undefined).catch((error: unknown) => {
        if (survivingImage === undefined) throw error;
      });
      if (survivingImage === undefined) return writes;
      await verify(onStore(createMemoryStore({ image: survivingImage })));
    }
};

const onStore = (store: VirtualWorld['store']): VirtualWorld => {
  const run = createVirtualWorld();
  return { ...run, store, world: { ...run.world, store } };
};
