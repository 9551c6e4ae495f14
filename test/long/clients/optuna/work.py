"""One worker adds trials. Another, which caches them by id, has to see each."""
import optuna
from run_steps import equal, keep_working

optuna.logging.set_verbosity(optuna.logging.ERROR)
worker, watcher = (optuna.create_study(study_name="shop", storage="postgresql+psycopg2://", load_if_exists=True) for _ in range(2))


def work(n):
    worker.add_trial(optuna.trial.create_trial(value=n))
    equal(watcher.get_trials(deepcopy=False)[-1].value, n)


keep_working(work)
