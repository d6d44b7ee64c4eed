export function imitateMacDisk(root: string): () => void;
