"""A class of each kind: one is rolled back, and the other commits and is cleaned up by TRUNCATE."""
from django.contrib.auth.models import User
from django.db import IntegrityError
from django.db.models import F
from django.test import TestCase, TransactionTestCase

from .models import Question


class RolledBack(TestCase):
    def test_login(self):
        User.objects.create_superuser("lee", password="secret")
        self.assertTrue(self.client.login(username="lee", password="secret"))
        self.assertContains(self.client.get("/admin/auth/user/"), "lee")

    def test_duplicate(self):
        Question.objects.create(text="Why?")
        self.assertRaises(IntegrityError, Question.objects.create, text="Why?")


class Committed(TransactionTestCase):
    reset_sequences = True

    def test_first_id(self):
        self.assertEqual(Question.objects.create(text="Why?").id, 1)

    def test_vote(self):
        choices = Question.objects.create(text="Why?").choice_set
        choices.create()
        choices.update(votes=F("votes") + 1)
        self.assertEqual(list(choices.values_list("question", "votes")), [(1, 1)])
