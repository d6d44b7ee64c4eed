/** The idle application of `bench -- wear`: three singletons and one keyed definition on each validator. */
import { createMachine } from 'xstate';
import { defineActor } from '../../runtime/core/definition/define.ts';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import { singleton } from '../../runtime/durable/singleton/singleton.ts';
import type { ChildDefinition } from '../../runtime/supervisor/tree.ts';

const define = (name: string) => defineActor({ name, machine: createMachine({}), durable: { version: 1 } });

export const children = (): readonly ChildDefinition[] => [
  ...['billing', 'reports', 'cleanup'].map((name) => singleton(define(name))),
  keyed(define('order')),
];
