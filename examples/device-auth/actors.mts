/** The module that `actors` in isochron.json names. See docs/device-authentication.md. */
import { actor } from 'isochron';
import type { NodeChildren } from 'isochron/node';
import { authenticator } from './authenticator.mts';
import { session } from './session.mts';

export const children: NodeChildren = ({ role }) => (role === 'validator' ? [actor(authenticator)] : [actor(session)]);
