/** The names under which `isochron/delivery` exported types up to version 0.5. */

export type {
  /** @deprecated Use `HolderSet`. */
  HolderSet as Circle,
} from '../../protocol/delivery/holderSet.ts';
