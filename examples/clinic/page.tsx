/** The booking page. It keeps no booking state of its own, so every tab with the same link shows the same booking. */
import { useSelector } from '@xstate/react';
import { connect } from 'isochron/remote';
import { useState } from 'react';
import { createRoot } from 'react-dom/client';
import type { EventFromLogic } from 'xstate';
import type { actors } from './actors.ts';

const clinic = connect<typeof actors>('/actors');
if (location.search === '') history.replaceState(null, '', `?${crypto.randomUUID()}`);
const booking = clinic.actor('booking', location.search.slice(1));

const times = ['09:00', '10:00', '11:00', '14:00', '15:00', '16:00'];
const headings = {
  open: 'Book a visit',
  reserving: 'Reserving your time…',
  unpaid: 'Please pay within 15 minutes',
  paying: 'Paying…',
  booked: 'You are booked',
  taken: 'Sorry, that time was just taken',
  cancelled: 'Your visit is cancelled',
};

const Page = () => {
  const [patient, setPatient] = useState('ann@example.com');
  const [day, setDay] = useState(new Date(Date.now() + 86_400_000).toISOString().slice(0, 10));
  const [problem, setProblem] = useState('');
  const view = useSelector(booking, (view) => view);
  const taken = useSelector(clinic.actor('agenda', day), (view) => view?.context.taken);
  const send = (event: EventFromLogic<typeof actors.booking.machine>) =>
    booking.request(event).then(
      ({ outcome, error }) => setProblem(outcome === 'handled' ? '' : (error?.message ?? 'Please try again.')),
      (error: Error) => setProblem(error.message),
    );
  if (view === undefined) return <h1>Loading…</h1>;
  return (
    <>
      <h1 aria-live="polite">{headings[view?.value ?? 'open']}</h1>
      {view === null ? (
        <>
          <label>
            Email <input type="email" value={patient} onChange={({ target }) => setPatient(target.value)} />
          </label>
          <label>
            Day <input type="date" value={day} onChange={({ target }) => setDay(target.value || day)} />
          </label>
          {times.map((time) => (
            <button
              type="button"
              key={time}
              disabled={taken?.includes(time)}
              onClick={() => send({ type: 'book', visit: { patient, day, time } })}
            >
              {time}
            </button>
          ))}
        </>
      ) : (
        <p>{`${view.context.day} at ${view.context.time}, for ${view.context.patient}`}</p>
      )}
      {view?.matches('unpaid') && (
        <button type="button" onClick={() => send({ type: 'pay' })}>
          Pay €30
        </button>
      )}
      {view?.tags.has('cancellable') && (
        <button type="button" onClick={() => send({ type: 'cancel' })}>
          Cancel
        </button>
      )}
      <p role="alert">{problem}</p>
      {view && <a href="/">Book another visit</a>}
    </>
  );
};

// Ignore the second half of a double click. It would press Cancel, which takes the place of Pay.
document.addEventListener('click', (event) => event.detail > 1 && event.stopPropagation(), { capture: true });

const main = document.querySelector('main') as HTMLElement;
createRoot(main, { onUncaughtError: (error) => main.append(`This link does not work. ${error}`) }).render(<Page />);
