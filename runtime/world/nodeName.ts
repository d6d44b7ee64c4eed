/**
 * Derives a node name from a Kubernetes pod name. The limit of 32 characters cannot be raised, because it is part of the
 * protocol that released processes and tools check.
 */
import { sha256Hex } from '../../protocol/crypto.ts';
import { isName } from '../../protocol/roles.ts';

/** A pod name is a DNS subdomain name. */
const podNamePattern = /^[a-z0-9][a-z0-9.-]{0,251}[a-z0-9]$/;
const prefixLength = 17;
const hashLength = 8;
/** The last five characters are preserved, because they distinguish the pods of a deployment. */
const suffixLength = 5;

/**
 * Shortens a pod name to `<prefix>-<hash>-<suffix>`. Valid node names and names that are not pod names are returned
 * unchanged.
 */
export const toNodeName = (name: string): string => {
  if (isName(name) || !podNamePattern.test(name)) return name;
  const parts = [name.slice(0, prefixLength), sha256Hex(name).slice(0, hashLength), name.slice(-suffixLength)];
  return parts.join('-').replaceAll('.', '-');
};
