/**
 * A trie of subscriptions with NATS subject matching: `*` matches one token, and `>` matches the rest. The cost of a
 * lookup does not depend on the other subscriptions, so that a simulation can connect a thousand nodes.
 */

class TrieNode<T> {
  readonly children = new Map<string, TrieNode<T>>();
  /** The subscriptions whose pattern ends here, each with the sequence number of its addition. */
  readonly subscriptions = new Map<T, number>();
}

export class SubjectTree<T extends { readonly tokens: readonly string[] }> {
  readonly #root = new TrieNode<T>();
  #nextSequence = 0;

  add(subscription: T): void {
    let branch = this.#root;
    for (const token of subscription.tokens) {
      const child = branch.children.get(token) ?? new TrieNode<T>();
      branch.children.set(token, child);
      branch = child;
    }
    branch.subscriptions.set(subscription, this.#nextSequence++);
  }

  delete(subscription: T): void {
    const deleteFromSubtree = (branch: TrieNode<T>, depth: number): void => {
      const token = subscription.tokens[depth];
      if (token === undefined) {
        branch.subscriptions.delete(subscription);
        return;
      }
      const child = branch.children.get(token);
      if (child === undefined) return;
      deleteFromSubtree(child, depth + 1);
      if (child.children.size === 0 && child.subscriptions.size === 0) branch.children.delete(token);
    };
    deleteFromSubtree(this.#root, 0);
  }

  /** Returns the subscriptions that match a subject, oldest first. */
  match(subject: string): readonly T[] {
    const tokens = subject.split('.');
    const matches = new Map<T, number>();
    const visit = (branch: TrieNode<T> | undefined, depth: number): void => {
      if (branch === undefined) return;
      const token = tokens[depth];
      if (token === undefined) {
        for (const [subscription, sequence] of branch.subscriptions) matches.set(subscription, sequence);
        return;
      }
      visit(branch.children.get(token), depth + 1);
      visit(branch.children.get('*'), depth + 1);
      visit(branch.children.get('>'), tokens.length);
    };
    visit(this.#root, 0);
    return [...matches].sort(([, a], [, b]) => a - b).map(([subscription]) => subscription);
  }
}
